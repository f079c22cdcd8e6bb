// SPDX-License-Identifier: Apache-2.0

// The parts of plugin protocol 6 that the provider uses. Messages with the same layout share a type.

package main

const (
	severityError   = 1
	severityWarning = 2

	nestingSingle = 1
	nestingList   = 2
	nestingMap    = 4
)

type dynamicValue struct {
	Msgpack []byte `protobuf:"bytes,1,opt,name=msgpack,proto3"`
}

type rawState struct {
	JSON []byte `protobuf:"bytes,1,opt,name=json,proto3"`
}

type diagnostic struct {
	Severity  int32          `protobuf:"varint,1,opt,name=severity,proto3"`
	Summary   string         `protobuf:"bytes,2,opt,name=summary,proto3"`
	Detail    string         `protobuf:"bytes,3,opt,name=detail,proto3"`
	Attribute *attributePath `protobuf:"bytes,4,opt,name=attribute,proto3"`
}

type attributePath struct {
	Steps []*pathStep `protobuf:"bytes,1,rep,name=steps,proto3"`
}

// A pathStep has one of its fields. The pointer lets the index 0 be sent.
type pathStep struct {
	Attribute string `protobuf:"bytes,1,opt,name=attribute,proto3"`
	Index     *int64 `protobuf:"varint,3,opt,name=index"`
}

type blockSchema struct {
	Block *block `protobuf:"bytes,2,opt,name=block,proto3"`
}

type block struct {
	Attributes  []*attribute `protobuf:"bytes,2,rep,name=attributes,proto3"`
	Description string       `protobuf:"bytes,4,opt,name=description,proto3"`
}

type attribute struct {
	Name        string      `protobuf:"bytes,1,opt,name=name,proto3"`
	Type        []byte      `protobuf:"bytes,2,opt,name=type,proto3"`
	Description string      `protobuf:"bytes,3,opt,name=description,proto3"`
	Required    bool        `protobuf:"varint,4,opt,name=required,proto3"`
	Optional    bool        `protobuf:"varint,5,opt,name=optional,proto3"`
	Computed    bool        `protobuf:"varint,6,opt,name=computed,proto3"`
	Sensitive   bool        `protobuf:"varint,7,opt,name=sensitive,proto3"`
	Nested      *nestedType `protobuf:"bytes,10,opt,name=nested,proto3"`
}

type nestedType struct {
	Attributes []*attribute `protobuf:"bytes,1,rep,name=attributes,proto3"`
	Nesting    int32        `protobuf:"varint,3,opt,name=nesting,proto3"`
}

type namedSchema struct {
	Name   string       `protobuf:"bytes,1,opt,name=name,proto3"`
	Schema *blockSchema `protobuf:"bytes,2,opt,name=schema,proto3"`
}

type capabilities struct {
	PlanDestroy bool `protobuf:"varint,1,opt,name=plandestroy,proto3"`
}

type importedResource struct {
	TypeName string        `protobuf:"bytes,1,opt,name=typename,proto3"`
	State    *dynamicValue `protobuf:"bytes,2,opt,name=state,proto3"`
}

type emptyMessage struct{}

type schemaResponse struct {
	Provider     *blockSchema   `protobuf:"bytes,1,opt,name=provider,proto3"`
	Resources    []*namedSchema `protobuf:"bytes,2,rep,name=resources,proto3"`
	DataSources  []*namedSchema `protobuf:"bytes,3,rep,name=datasources,proto3"`
	Capabilities *capabilities  `protobuf:"bytes,6,opt,name=capabilities,proto3"`
}

type configureRequest struct {
	Config *dynamicValue `protobuf:"bytes,2,opt,name=config,proto3"`
}

type valueRequest struct {
	TypeName string        `protobuf:"bytes,1,opt,name=typename,proto3"`
	Value    *dynamicValue `protobuf:"bytes,2,opt,name=value,proto3"`
}

type diagnosticsResponse struct {
	Diagnostics diagnostics `protobuf:"bytes,1,rep,name=diagnostics,proto3"`
}

type upgradeRequest struct {
	TypeName string    `protobuf:"bytes,1,opt,name=typename,proto3"`
	State    *rawState `protobuf:"bytes,3,opt,name=state,proto3"`
}

type readRequest struct {
	TypeName string        `protobuf:"bytes,1,opt,name=typename,proto3"`
	State    *dynamicValue `protobuf:"bytes,2,opt,name=state,proto3"`
	Private  []byte        `protobuf:"bytes,3,opt,name=private,proto3"`
}

type stateResponse struct {
	State       *dynamicValue `protobuf:"bytes,1,opt,name=state,proto3"`
	Diagnostics diagnostics   `protobuf:"bytes,2,rep,name=diagnostics,proto3"`
	Private     []byte        `protobuf:"bytes,3,opt,name=private,proto3"`
}

type changeRequest struct {
	TypeName string        `protobuf:"bytes,1,opt,name=typename,proto3"`
	Prior    *dynamicValue `protobuf:"bytes,2,opt,name=prior,proto3"`
	Planned  *dynamicValue `protobuf:"bytes,3,opt,name=planned,proto3"`
	Config   *dynamicValue `protobuf:"bytes,4,opt,name=config,proto3"`
	Private  []byte        `protobuf:"bytes,5,opt,name=private,proto3"`
}

type planResponse struct {
	Planned     *dynamicValue    `protobuf:"bytes,1,opt,name=planned,proto3"`
	Replace     []*attributePath `protobuf:"bytes,2,rep,name=replace,proto3"`
	Private     []byte           `protobuf:"bytes,3,opt,name=private,proto3"`
	Diagnostics diagnostics      `protobuf:"bytes,4,rep,name=diagnostics,proto3"`
}

type applyResponse struct {
	State       *dynamicValue `protobuf:"bytes,1,opt,name=state,proto3"`
	Private     []byte        `protobuf:"bytes,2,opt,name=private,proto3"`
	Diagnostics diagnostics   `protobuf:"bytes,3,rep,name=diagnostics,proto3"`
}

type importRequest struct {
	TypeName string `protobuf:"bytes,1,opt,name=typename,proto3"`
	ID       string `protobuf:"bytes,2,opt,name=id,proto3"`
}

type importResponse struct {
	Resources []*importedResource `protobuf:"bytes,1,rep,name=resources,proto3"`
}

// gRPC requires these methods of requests and responses. String omits the content, which can include secrets.

func (m *emptyMessage) Reset()       { *m = emptyMessage{} }
func (*emptyMessage) String() string { return "emptyMessage" }
func (*emptyMessage) ProtoMessage()  {}

func (m *schemaResponse) Reset()       { *m = schemaResponse{} }
func (*schemaResponse) String() string { return "schemaResponse" }
func (*schemaResponse) ProtoMessage()  {}

func (m *configureRequest) Reset()       { *m = configureRequest{} }
func (*configureRequest) String() string { return "configureRequest" }
func (*configureRequest) ProtoMessage()  {}

func (m *valueRequest) Reset()       { *m = valueRequest{} }
func (*valueRequest) String() string { return "valueRequest" }
func (*valueRequest) ProtoMessage()  {}

func (m *diagnosticsResponse) Reset()       { *m = diagnosticsResponse{} }
func (*diagnosticsResponse) String() string { return "diagnosticsResponse" }
func (*diagnosticsResponse) ProtoMessage()  {}

func (m *upgradeRequest) Reset()       { *m = upgradeRequest{} }
func (*upgradeRequest) String() string { return "upgradeRequest" }
func (*upgradeRequest) ProtoMessage()  {}

func (m *readRequest) Reset()       { *m = readRequest{} }
func (*readRequest) String() string { return "readRequest" }
func (*readRequest) ProtoMessage()  {}

func (m *stateResponse) Reset()       { *m = stateResponse{} }
func (*stateResponse) String() string { return "stateResponse" }
func (*stateResponse) ProtoMessage()  {}

func (m *changeRequest) Reset()       { *m = changeRequest{} }
func (*changeRequest) String() string { return "changeRequest" }
func (*changeRequest) ProtoMessage()  {}

func (m *planResponse) Reset()       { *m = planResponse{} }
func (*planResponse) String() string { return "planResponse" }
func (*planResponse) ProtoMessage()  {}

func (m *applyResponse) Reset()       { *m = applyResponse{} }
func (*applyResponse) String() string { return "applyResponse" }
func (*applyResponse) ProtoMessage()  {}

func (m *importRequest) Reset()       { *m = importRequest{} }
func (*importRequest) String() string { return "importRequest" }
func (*importRequest) ProtoMessage()  {}

func (m *importResponse) Reset()       { *m = importResponse{} }
func (*importResponse) String() string { return "importResponse" }
func (*importResponse) ProtoMessage()  {}
