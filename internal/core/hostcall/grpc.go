package hostcall

import (
	"reflect"
	"slices"
	"strings"
)

// The status codes of gRPC that do not show whether the server has executed the call. See
// https://grpc.io/docs/guides/status-codes/.
const (
	grpcCanceled          = 1
	grpcDeadlineExceeded  = 4
	grpcResourceExhausted = 8
	grpcUnavailable       = 14
)

// hasInterruptedRPC reports whether err or one of its causes is a gRPC status that leaves open whether the server has done
// its work. Such a status does not wrap the timeout or the connection error that caused it.
func hasInterruptedRPC(err error) bool {
	if code, ok := grpcCode(err); ok {
		// ResourceExhausted usually rejects a call, as for a quota. But gRPC also uses it for a response above the size limit.
		tooLarge := code == grpcResourceExhausted && strings.Contains(err.Error(), "larger than max")
		return tooLarge || code == grpcCanceled || code == grpcDeadlineExceeded || code == grpcUnavailable
	}
	switch wrapper := err.(type) { //nolint:errorlint // errors.As needs the type of the status
	case interface{ Unwrap() error }:
		return hasInterruptedRPC(wrapper.Unwrap())
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(wrapper.Unwrap(), hasInterruptedRPC)
	default:
		return false
	}
}

// grpcCode returns the result of err.GRPCStatus().Code(), if err has that method. It uses reflection, because naming the
// types of those results would link gRPC into every program that embeds the runtime.
//
// The names of the methods must stay constants. Otherwise the linker keeps every exported method of the whole program.
func grpcCode(err error) (code uint64, ok bool) {
	if err == nil {
		return 0, false
	}
	status, ok := callGetter(reflect.ValueOf(err).MethodByName("GRPCStatus"))
	if !ok || status.Kind() != reflect.Pointer || status.IsNil() {
		return 0, false
	}
	number, ok := callGetter(status.MethodByName("Code"))
	if !ok || !number.CanUint() {
		return 0, false
	}
	return number.Uint(), true
}

// callGetter calls a method if it exists, has no parameter and has one result.
func callGetter(method reflect.Value) (result reflect.Value, ok bool) {
	if !method.IsValid() || method.Type().NumIn() != 0 || method.Type().NumOut() != 1 {
		return reflect.Value{}, false
	}
	return method.Call(nil)[0], true
}
