package feature

import (
	"context"
	"net/http"
	"strconv"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
)

// Handler is an endpoint with the function that answers it. Handle makes one.
type Handler struct {
	Spec *endpoint.Spec
	// Serve returns the body of the response, which is an endpoint.None if there is none.
	Serve func(Request) (response any, err error)
}

// Request is an API request that the API server has accepted, and that this node must handle.
type Request struct {
	HTTP *http.Request
	// Control is the handle through which the handler reads and changes the cluster state, with the caller's
	// permissions.
	Control *control.Control
	// Ref is the value of the variable part of the URL path, usually the name or ID of an object.
	Ref string
	// ReadBody decodes the JSON body by the rules of the API server.
	ReadBody func(into any) error
}

// Input is a decoded request.
type Input[Params, Body any] struct {
	// Ref is the value of the variable in the path, usually the name or ID of an object.
	Ref    string
	Params Params
	Body   Body
}

// None is the placeholder type for the query parameters or the body of an API endpoint that has no parameters
// or no body.
type None = endpoint.None

// Query is the input of an endpoint that has parameters, but no request body.
type Query[Params any] = Input[Params, None]

// Body is the input of an endpoint that has a request body, but no parameters.
type Body[T any] = Input[None, T]

// Path is the input of an endpoint that has neither parameters nor a request body.
type Path = Input[None, None]

// Decode reads the body and the parameters of a request.
func Decode[Params, Body any](r Request) (Input[Params, Body], error) {
	in := Input[Params, Body]{Ref: r.Ref}
	if _, ignored := any(in.Body).(None); !ignored {
		if err := r.ReadBody(&in.Body); err != nil {
			return in, err
		}
	}
	var err error
	in.Params, err = endpoint.DecodeParams[Params](r.HTTP)
	return in, err
}

// Handle makes a function the handler of an API endpoint with JSON request and response bodies. The call does
// not compile if the function's types differ from the types in the endpoint's declaration.
func Handle[Params, Body, Response any](
	e endpoint.Endpoint[Params, Body, Response],
	answer func(context.Context, *control.Control, Input[Params, Body]) (Response, error),
) Handler {
	return Handler{Spec: e.Spec, Serve: func(r Request) (any, error) {
		in, err := Decode[Params, Body](r)
		if err != nil {
			return nil, err
		}
		return answer(r.HTTP.Context(), r.Control, in)
	}}
}

// Most API endpoints pass the request to one function and respond with that function's result. The following
// helpers are short forms of Handle for the most common function signatures.

// Show creates the handler of an API endpoint from a function that needs no input from the request.
func Show[Response any](e endpoint.Endpoint[None, None, Response], show func(*control.Control) Response) Handler {
	return Handle(e, func(_ context.Context, c *control.Control, _ Path) (Response, error) {
		return show(c), nil
	})
}

// Find creates the handler of an API endpoint from a function that reads the object named in the URL path.
func Find[Response any](e endpoint.Endpoint[None, None, Response], find func(*control.Control, string) (Response, error)) Handler {
	return Handle(e, func(_ context.Context, c *control.Control, in Path) (Response, error) {
		return find(c, in.Ref)
	})
}

// Act creates the handler of an API endpoint from a function that changes the object named in the URL path
// and returns no result.
func Act(e endpoint.Endpoint[None, None, None], act func(context.Context, *control.Control, string) error) Handler {
	return Handle(e, func(ctx context.Context, c *control.Control, in Path) (None, error) {
		return None{}, act(ctx, c, in.Ref)
	})
}

// Set creates the handler of an API endpoint from a function that takes the request body and returns no result.
func Set[T any](e endpoint.Endpoint[None, T, None], set func(context.Context, *control.Control, T) error) Handler {
	return Handle(e, func(ctx context.Context, c *control.Control, in Body[T]) (None, error) {
		return None{}, set(ctx, c, in.Body)
	})
}

// SetFor creates the handler of an API endpoint from a function that takes the object name from the URL path
// and the request body, and returns no result.
func SetFor[T any](e endpoint.Endpoint[None, T, None], set func(context.Context, *control.Control, string, T) error) Handler {
	return Handle(e, func(ctx context.Context, c *control.Control, in Body[T]) (None, error) {
		return None{}, set(ctx, c, in.Ref, in.Body)
	})
}

// Submit creates the handler of an API endpoint from a function that takes the request body and returns a result.
func Submit[T, Response any](
	e endpoint.Endpoint[None, T, Response],
	submit func(context.Context, *control.Control, T) (Response, error),
) Handler {
	return Handle(e, func(ctx context.Context, c *control.Control, in Body[T]) (Response, error) {
		return submit(ctx, c, in.Body)
	})
}

// SubmitFor creates the handler of an API endpoint from a function that takes the object name from the URL
// path and the request body, and returns a result.
func SubmitFor[T, Response any](
	e endpoint.Endpoint[None, T, Response],
	submit func(context.Context, *control.Control, string, T) (Response, error),
) Handler {
	return Handle(e, func(ctx context.Context, c *control.Control, in Body[T]) (Response, error) {
		return submit(ctx, c, in.Ref, in.Body)
	})
}

// ParseVersion parses the parameter with the version that an update of an object is based on.
func ParseVersion(kind, text string) (uint64, error) {
	version, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, control.Invalid("invalid %s version '%s': %v", kind, text, err)
	}
	return version, nil
}
