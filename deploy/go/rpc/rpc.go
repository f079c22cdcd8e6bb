// SPDX-License-Identifier: Apache-2.0

// Package rpc serves gRPC methods whose messages are declared by struct tags, without a code generator.
package rpc

import (
	"context"

	"google.golang.org/grpc"
)

func Method[In, Out any](name string, handle func(*In) (*Out, error)) grpc.MethodDesc {
	return grpc.MethodDesc{
		MethodName: name,
		Handler: func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			in := new(In)
			if err := decode(in); err != nil {
				return nil, err
			}
			return handle(in)
		},
	}
}
