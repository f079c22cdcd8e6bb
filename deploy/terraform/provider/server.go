// SPDX-License-Identifier: Apache-2.0

// The provider's side of the plugin protocol. A returned error is a protocol violation; anything that a user can fix is
// a diagnostic.

package main

import (
	"context"
	"errors"
	"fmt"

	tf "github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

type server struct {
	// Terraform requests only the types and capabilities that the schema lists, so the other methods stay nil.
	tf.ProviderServer

	kinds     map[string]*kind
	sources   map[string]dataSource
	ctx       context.Context
	cancel    context.CancelFunc
	client    *client
	clientErr error // why client cannot be used
}

func newServer(kinds []*kind) *server {
	s := &server{kinds: map[string]*kind{}, sources: newDataSources(kinds), clientErr: errUnknownSettings}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	for _, k := range kinds {
		s.kinds["kedge_"+identifier(k.name)] = k
	}
	return s
}

func (s *server) GetProviderSchema(context.Context, *tf.GetProviderSchemaRequest) (*tf.GetProviderSchemaResponse, error) {
	out := &tf.GetProviderSchemaResponse{
		Provider:           providerSchema.schema(),
		ResourceSchemas:    map[string]*tf.Schema{},
		DataSourceSchemas:  map[string]*tf.Schema{},
		ServerCapabilities: &tf.ServerCapabilities{PlanDestroy: true},
	}
	for name, k := range s.kinds {
		out.ResourceSchemas[name] = k.state.schema()
	}
	for name, source := range s.sources {
		out.DataSourceSchemas[name] = source.schema.schema()
	}
	return out, nil
}

func (*server) GetResourceIdentitySchemas(context.Context, *tf.GetResourceIdentitySchemasRequest) (
	*tf.GetResourceIdentitySchemasResponse, error) {
	return &tf.GetResourceIdentitySchemasResponse{}, nil
}

func (*server) GetFunctions(context.Context, *tf.GetFunctionsRequest) (*tf.GetFunctionsResponse, error) {
	return &tf.GetFunctionsResponse{}, nil
}

func (*server) ValidateProviderConfig(context.Context, *tf.ValidateProviderConfigRequest) (
	*tf.ValidateProviderConfigResponse, error) {
	return &tf.ValidateProviderConfigResponse{}, nil
}

func (*server) ValidateDataResourceConfig(context.Context, *tf.ValidateDataResourceConfigRequest) (
	*tf.ValidateDataResourceConfigResponse, error) {
	return &tf.ValidateDataResourceConfigResponse{}, nil
}

func (s *server) StopProvider(context.Context, *tf.StopProviderRequest) (*tf.StopProviderResponse, error) {
	s.cancel()
	return &tf.StopProviderResponse{}, nil
}

func (s *server) ValidateResourceConfig(_ context.Context, in *tf.ValidateResourceConfigRequest) (
	*tf.ValidateResourceConfigResponse, error) {
	k, out := s.kinds[in.TypeName], &tf.ValidateResourceConfigResponse{}
	config, err := k.state.decode(in.Config)
	for _, f := range k.spec.fields {
		var found diagnostics
		f.validate(in.TypeName+"."+f.name, config[f.name], &found)
		found.pointAt(k.spec.attributeAt(f.key, config))
		out.Diagnostics = append(out.Diagnostics, found...)
	}
	return out, err
}

func (s *server) ConfigureProvider(_ context.Context, in *tf.ConfigureProviderRequest) (
	*tf.ConfigureProviderResponse, error) {
	config, err := providerSchema.decode(in.Config)
	if err != nil {
		return nil, err
	}
	var d diagnostics
	// New objects can be planned before the cluster's address is known.
	if s.client, s.clientErr = newClient(s.ctx, config); !errors.Is(s.clientErr, errUnknownSettings) {
		d.report("Invalid provider configuration", s.clientErr)
	}
	return &tf.ConfigureProviderResponse{Diagnostics: d}, nil
}

// Releases only add fields, so the state needs no versions.
func (s *server) UpgradeResourceState(_ context.Context, in *tf.UpgradeResourceStateRequest) (
	*tf.UpgradeResourceStateResponse, error) {
	typ := s.kinds[in.TypeName].state.terraformType()
	value, err := in.RawState.UnmarshalWithOpts(typ,
		tf.UnmarshalOpts{ValueFromJSONOpts: tftypes.ValueFromJSONOpts{IgnoreUndefinedAttributes: true}})
	if err != nil {
		return nil, err
	}
	state, err := tf.NewDynamicValue(typ, value)
	return &tf.UpgradeResourceStateResponse{UpgradedState: &state}, err
}

// Terraform reads the object next.
func (s *server) ImportResourceState(_ context.Context, in *tf.ImportResourceStateRequest) (
	*tf.ImportResourceStateResponse, error) {
	state, err := s.kinds[in.TypeName].state.encode(object{"id": in.ID, "name": in.ID})
	return &tf.ImportResourceStateResponse{
		ImportedResources: []*tf.ImportedResource{{TypeName: in.TypeName, State: state}}}, err
}

// The private data in the state is the object's revision after the last apply.
func (s *server) ReadResource(_ context.Context, in *tf.ReadResourceRequest) (*tf.ReadResourceResponse, error) {
	k := s.kinds[in.TypeName]
	state, err := k.state.decode(in.CurrentState)
	if err != nil {
		return nil, err
	}
	var d diagnostics
	summary := fmt.Sprintf("Cannot read %s '%s'", k.name, state["name"])
	if err = s.clientErr; err == nil {
		state, err = k.refresh(s.client, state, string(in.Private), &d)
	}
	d.report(summary, err)
	out := &tf.ReadResourceResponse{NewState: in.CurrentState, Private: in.Private, Diagnostics: d}
	if err != nil {
		return out, nil
	}
	out.NewState, err = k.state.encode(state)
	return out, err
}

func (k *kind) decodeChange(prior, config, planned *tf.DynamicValue) (*change, error) {
	ch := &change{kind: k}
	var errs [3]error
	ch.prior, errs[0] = k.state.decode(prior)
	ch.config, errs[1] = k.state.decode(config)
	ch.planned, errs[2] = k.state.decode(planned)
	return ch, errors.Join(errs[:]...)
}

func (s *server) PlanResourceChange(_ context.Context, in *tf.PlanResourceChangeRequest) (
	*tf.PlanResourceChangeResponse, error) {
	ch, err := s.kinds[in.TypeName].decodeChange(in.PriorState, in.Config, in.ProposedNewState)
	if err != nil {
		return nil, err
	}
	if ch.plan(); s.clientErr == nil {
		ch.predict(s.client)
	}
	out := &tf.PlanResourceChangeResponse{PlannedPrivate: in.PriorPrivate, Diagnostics: ch.diagnostics}
	if ch.prior == nil {
		out.PlannedPrivate = packSuccessor(in.Config)
	}
	for _, name := range ch.replace {
		out.RequiresReplace = append(out.RequiresReplace, tftypes.NewAttributePath().WithAttributeName(name))
	}
	out.PlannedState, err = ch.kind.state.encode(ch.planned)
	return out, err
}

func (s *server) ApplyResourceChange(_ context.Context, in *tf.ApplyResourceChangeRequest) (
	*tf.ApplyResourceChangeResponse, error) {
	ch, err := s.kinds[in.TypeName].decodeChange(in.PriorState, in.Config, in.PlannedState)
	if err != nil {
		return nil, err
	}
	state, revision, verb := ch.prior, "", "apply"
	switch {
	case s.clientErr != nil:
		err = s.clientErr
	case ch.planned != nil:
		state, revision, err = ch.put(s.client)
	default:
		if verb, err = "delete", ch.destroy(s.client, in.PlannedPrivate); err == nil {
			state = nil
		}
	}
	before := len(ch.diagnostics)
	ch.report(fmt.Sprintf("Cannot %s %s '%s'", verb, ch.kind.name, ch.name()), err)
	ch.diagnostics[before:].pointAt(ch.refusedAttribute(err))
	out := &tf.ApplyResourceChangeResponse{Private: []byte(revision), Diagnostics: ch.diagnostics}
	out.NewState, err = ch.kind.state.encode(state)
	return out, err
}

func (s *server) ReadDataSource(_ context.Context, in *tf.ReadDataSourceRequest) (*tf.ReadDataSourceResponse, error) {
	source := s.sources[in.TypeName]
	values, err := source.schema.decode(in.Config)
	if err != nil {
		return nil, err
	}
	if err = s.clientErr; err == nil {
		values, err = source.read(s.client, values)
	}
	var d diagnostics
	d.report("Cannot read "+in.TypeName, err)
	state, err := source.schema.encode(values)
	return &tf.ReadDataSourceResponse{State: state, Diagnostics: d}, err
}
