// Package endpoint declares each endpoint of shoal's own HTTP API in one place: its method and path, the
// types of its parameters, request and response, the permissions that it requires, and the nodes that handle
// it.
//
// The daemon's routes and access rules, the methods of package client and docs/openapi.json are all derived
// from these declarations. The endpoints of the Docker Engine API are not declared here, because Docker
// documents them and provides a client for them.
package endpoint

import (
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// Endpoint declares an HTTP API endpoint together with its Go types. Params is a struct whose fields have the
// tag "query" or "header". Request and Response are the types of the JSON bodies. Each of the three types can
// be None if the endpoint does not use it, and a body can be Stream if it is not a single JSON value.
type Endpoint[Params, Request, Response any] struct{ *Spec }

// None is a placeholder type for an API endpoint that has no parameters, no request body or no response body.
type None struct{}

// Stream is the type of a body that is not a single JSON value.
type Stream struct{}

// Spec describes an endpoint.
type Spec struct {
	// Name is the name of the client's method, and the operation ID in the OpenAPI document.
	Name string
	// Summary says what the endpoint does. It starts with a verb, as in "lists the webhooks".
	Summary string
	Method  string
	// Path has at most one variable, such as {name}, which matches one segment.
	Path   string
	Rights Rights
	RunsOn Placement
	// AllowsStale lets a manager without a quorum answer from its own copy of the state, if the request has
	// AllowStaleHeader. It is for endpoints that show state or reach a running task, and not for those that plan.
	AllowsStale bool
	// Repeatable lets the next leader run a request again after the former leader has applied a part of it. The
	// handler must reach the same state as without the leader change.
	Repeatable bool
	// OldestClient makes the daemon refuse earlier releases of the shoal command, which would do harm with the response.
	// A command must call such an endpoint before its first change. Other programs are not refused.
	OldestClient api.ClusterVersion
	// Status is the HTTP status of a successful response. The default is 200, or 204 if the response is None.
	Status int
	// RequestMedia and ResponseMedia are the media types of bodies of type Stream.
	RequestMedia, ResponseMedia string

	// Params, Request and Response are the type arguments of the Endpoint.
	Params, Request, Response reflect.Type
}

// Variable returns the name of the variable in the path, or "" if there is none.
func (s *Spec) Variable() string {
	_, rest, _ := strings.Cut(s.Path, "{")
	name, _, _ := strings.Cut(rest, "}")
	return name
}

// PathTo returns the escaped path with a value in place of its variable.
func (s *Spec) PathTo(value string) string {
	return strings.Replace(s.Path, "{"+s.Variable()+"}", url.PathEscape(value), 1)
}

// Placement says which nodes answer an endpoint. The zero value is not valid.
type Placement int

const (
	// AnyNode means that the node that gets the request answers it, whether it is a manager, a worker or in no cluster.
	AnyNode Placement = iota + 1
	// Leader means that managers forward the request to the leader. Workers refuse it.
	Leader
	// AnyManager means that the manager that gets the request answers it from its own copy of the state.
	AnyManager
	// LeaderOrLocal means that managers forward the request to the leader. Without a quorum, a manager
	// answers from its own copy of the cluster state, even if the request does not have AllowStaleHeader.
	LeaderOrLocal
	// LeaderDuplex means that managers forward the request to the leader, and that the request body is a
	// stream that continues while the response is sent.
	LeaderDuplex
)

// Rights defines which callers are allowed to call an API endpoint. The endpoint's operation then checks
// separately which objects the caller may read or change. The zero value is not valid.
type Rights struct {
	Rule Rule
	// Verb and Kind are the action and the kind of object that the caller needs permission for. They are set
	// only for the access rules SomeObjects and AllObjects.
	Verb access.Verb
	Kind access.Kind
	// OrVerb, if set, is another action that satisfies the rule SomeObjects.
	OrVerb access.Verb
}

// Rule is a kind of access rule.
type Rule int

const (
	// SomeObjects allows callers that have permission for the endpoint's action (Verb) on at least some
	// objects of the endpoint's object kind (Kind).
	SomeObjects Rule = iota + 1
	// AllObjects allows callers that have permission for the endpoint's action (Verb) on all objects of the
	// endpoint's object kind (Kind), in every stack.
	AllObjects
	// Admin admits callers with the admin role.
	Admin
	// LocalAdmin admits callers with the admin role that use the node's own socket, not the network.
	LocalAdmin
	// Authenticated admits every caller whose identity is known, whatever its role.
	Authenticated
	// Connected allows every caller that uses the daemon's local socket, and network callers that present
	// credentials.
	Connected
	// Public admits everybody, also callers on the network without credentials.
	Public
	// Engine leaves the decision to the access rules for the local Docker engine.
	Engine
)

// May returns an access rule that allows callers who may perform the given action on at least some objects of
// the given kind.
func May(v access.Verb, k access.Kind) Rights { return Rights{Rule: SomeObjects, Verb: v, Kind: k} }

// MayAll returns an access rule that allows callers who may perform the given action on all objects of the
// given kind.
func MayAll(v access.Verb, k access.Kind) Rights { return Rights{Rule: AllObjects, Verb: v, Kind: k} }

// declared holds the declarations of all API endpoints. It does not change after the package is initialized.
var declared []*Spec

// All returns the declarations of all endpoints.
func All() []*Spec { return slices.Clone(declared) }

func declare[Params, Request, Response any](s Spec) Endpoint[Params, Request, Response] {
	s.Params = reflect.TypeFor[Params]()
	s.Request = reflect.TypeFor[Request]()
	s.Response = reflect.TypeFor[Response]()
	if s.Status == 0 {
		s.Status = http.StatusOK
		if s.Response == reflect.TypeFor[None]() {
			s.Status = http.StatusNoContent
		}
	}
	declared = append(declared, &s)
	return Endpoint[Params, Request, Response]{&s}
}
