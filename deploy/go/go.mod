// The client of Kedge's REST API, which the Terraform provider and the Kubernetes driver share.
module kedge

go 1.27.0
