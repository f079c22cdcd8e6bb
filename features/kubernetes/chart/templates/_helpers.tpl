{{- define "kedge.image" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion | toString) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{- define "kedge.labels" -}}
{app.kubernetes.io/name: kedge-kubernetes, app.kubernetes.io/component: {{ . }}}
{{- end }}

{{- /* Takes the values of the controller or the node plugin, and those of the image. */ -}}
{{- define "kedge.placement" -}}
{{- $platform := dict "kubernetes.io/os" "linux" "kubernetes.io/arch" "amd64" -}}
nodeSelector: {{ merge $platform (first .).nodeSelector | toJson }}
tolerations: {{- toYaml (first .).tolerations | nindent 2 }}
{{- with (last .).pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- end }}
