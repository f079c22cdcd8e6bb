// SPDX-License-Identifier: Apache-2.0

// Terraform values, represented like decoded JSON: nil, bool, float64, string, []any and object, and also unknown.

package main

import (
	"bytes"
	"encoding/json"
	"sort"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

type object = map[string]any

type unknownValue struct{}

// unknown is "known after apply".
var unknown any = unknownValue{}

func (unknownValue) MarshalMsgpack() ([]byte, error) { return []byte{msgpcode.FixExt1, 0, 0}, nil }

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

func sortedKeys(o object) []string {
	keys := make([]string, 0, len(o))
	for key := range o {
		keys = append(keys, key)
	}
	sort.Strings(keys)
	return keys
}

// resolve returns a copy of planned in which each unknown is replaced with its counterpart in actual.
func resolve(planned, actual any) any {
	switch value := planned.(type) {
	case unknownValue:
		return actual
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
	return planned
}

// must is for encoding values, which fails only because of a bug.
func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func encode(o object) *dynamicValue { return &dynamicValue{must(msgpack.Marshal(o))} }

func (v *dynamicValue) decode() (object, error) {
	if v == nil {
		return nil, nil
	}
	value, err := decodeValue(msgpack.NewDecoder(bytes.NewReader(v.Msgpack)))
	return as[object](value), err
}

func decodeValue(d *msgpack.Decoder) (any, error) {
	code, err := d.PeekCode()
	switch {
	case err != nil:
		return nil, err
	case msgpcode.IsExt(code):
		return unknown, d.Skip()
	case msgpcode.IsFixedMap(code), code == msgpcode.Map16, code == msgpcode.Map32:
		return decodeObject(d)
	case msgpcode.IsFixedArray(code), code == msgpcode.Array16, code == msgpcode.Array32:
		return decodeList(d)
	case msgpcode.IsString(code), code == msgpcode.Nil, code == msgpcode.True, code == msgpcode.False:
		return d.DecodeInterface()
	}
	return d.DecodeFloat64()
}

func decodeObject(d *msgpack.Decoder) (object, error) {
	result := object{}
	n, err := d.DecodeMapLen()
	for ; err == nil && n > 0; n-- {
		var key string
		if key, err = d.DecodeString(); err == nil {
			result[key], err = decodeValue(d)
		}
	}
	return result, err
}

func decodeList(d *msgpack.Decoder) ([]any, error) {
	result := []any{}
	n, err := d.DecodeArrayLen()
	for ; err == nil && n > 0; n-- {
		var item any
		item, err = decodeValue(d)
		result = append(result, item)
	}
	return result, err
}

// dynamic pairs decoded JSON with its type, as an attribute of typeDynamic requires.
func dynamic(v any) any { return []any{must(json.Marshal(impliedType(v))), v} }

func impliedType(v any) any {
	switch value := v.(type) {
	case bool:
		return typeBool
	case float64:
		return typeNumber
	case object:
		types := object{}
		for key, item := range value {
			types[key] = impliedType(item)
		}
		return []any{"object", types}
	case []any:
		types := []any{}
		for _, item := range value {
			types = append(types, impliedType(item))
		}
		return []any{"tuple", types}
	}
	return typeString
}
