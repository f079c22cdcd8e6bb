// SPDX-License-Identifier: Apache-2.0

// The provider computes with decoded JSON, as Kedge's documents are: nil, bool, float64, string, []any and object, and
// also unknown. This file converts that to and from tftypes.

package main

import (
	"math/big"
	"reflect"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

type object = map[string]any

// unknown is "known after apply".
var unknown any = tftypes.UnknownValue

// as returns the zero value of T if v is null, unknown or of another type.
func as[T any](v any) T {
	typed, _ := v.(T)
	return typed
}

// itemAt returns nil if list has no such item.
func itemAt(list any, i int) any {
	if items := as[[]any](list); i < len(items) {
		return items[i]
	}
	return nil
}

// resolve returns a copy of planned in which each unknown is replaced with its counterpart in actual.
func resolve(planned, actual any) any {
	switch value := planned.(type) {
	case object:
		result := object{}
		for key, item := range value {
			result[key] = resolve(item, as[object](actual)[key])
		}
		return result
	case []any:
		result := []any{}
		for i, item := range value {
			result = append(result, resolve(item, itemAt(actual, i)))
		}
		return result
	}
	if planned == unknown {
		return actual
	}
	return planned
}

func isKnown(value any) bool { return reflect.DeepEqual(resolve(value, nil), value) }

func (f *field) decode(v *tfprotov6.DynamicValue) (object, error) {
	if v == nil {
		return nil, nil
	}
	value, err := v.Unmarshal(f.terraformType())
	return as[object](fromTerraform(value)), err
}

func (f *field) encode(o object) (*tfprotov6.DynamicValue, error) {
	typ := f.terraformType()
	value, err := tfprotov6.NewDynamicValue(typ, toTerraform(typ, o))
	return &value, err
}

func fromTerraform(v tftypes.Value) any {
	var (
		text   string
		flag   bool
		number big.Float
		items  []tftypes.Value
		fields map[string]tftypes.Value
	)
	switch {
	case !v.IsKnown():
		return unknown
	case v.IsNull():
		return nil
	case v.As(&text) == nil:
		return text
	case v.As(&flag) == nil:
		return flag
	case v.As(&number) == nil:
		result, _ := number.Float64()
		return result
	case v.As(&items) == nil:
		result := []any{}
		for _, item := range items {
			result = append(result, fromTerraform(item))
		}
		return result
	}
	result := object{}
	if v.As(&fields) == nil {
		for key, item := range fields {
			result[key] = fromTerraform(item)
		}
	}
	return result
}

// toTerraform takes a missing attribute as null.
func toTerraform(typ tftypes.Type, v any) tftypes.Value {
	if v == nil || v == unknown {
		return tftypes.NewValue(typ, v)
	}
	items, fields := []tftypes.Value{}, map[string]tftypes.Value{}
	switch t := typ.(type) {
	case tftypes.List:
		for _, item := range as[[]any](v) {
			items = append(items, toTerraform(t.ElementType, item))
		}
		return tftypes.NewValue(t, items)
	case tftypes.Map:
		for key, item := range as[object](v) {
			fields[key] = toTerraform(t.ElementType, item)
		}
		return tftypes.NewValue(t, fields)
	case tftypes.Object:
		if as[object](v) == nil {
			return tftypes.NewValue(t, nil)
		}
		for key, attribute := range t.AttributeTypes {
			fields[key] = toTerraform(attribute, as[object](v)[key])
		}
		return tftypes.NewValue(t, fields)
	}
	if typ.Is(tftypes.DynamicPseudoType) {
		return withImpliedType(v)
	}
	return tftypes.NewValue(typ, v)
}

func withImpliedType(v any) tftypes.Value {
	switch value := v.(type) {
	case bool:
		return tftypes.NewValue(tftypes.Bool, v)
	case float64:
		return tftypes.NewValue(tftypes.Number, v)
	case object:
		fields, types := map[string]tftypes.Value{}, map[string]tftypes.Type{}
		for key, item := range value {
			fields[key] = withImpliedType(item)
			types[key] = fields[key].Type()
		}
		return tftypes.NewValue(tftypes.Object{AttributeTypes: types}, fields)
	case []any:
		items, types := make([]tftypes.Value, len(value)), make([]tftypes.Type, len(value))
		for i, item := range value {
			items[i] = withImpliedType(item)
			types[i] = items[i].Type()
		}
		return tftypes.NewValue(tftypes.Tuple{ElementTypes: types}, items)
	}
	return tftypes.NewValue(tftypes.String, v)
}
