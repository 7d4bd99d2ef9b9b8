package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for tokens, roles, logins and the audit log.
var (
	Tokens = declare[None, None, []api.TokenSummary](Spec{
		Name:        "Tokens",
		Summary:     "lists the API tokens and client certificates",
		Method:      http.MethodGet,
		Path:        "/shoal/tokens",
		Rights:      May(access.Read, access.Tokens),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	CreateToken = declare[None, api.TokenRequest, api.TokenSecret](Spec{
		Name:    "CreateToken",
		Summary: "creates an API token and returns its secret",
		Method:  http.MethodPost,
		Path:    "/shoal/tokens",
		Rights:  May(access.Create, access.Tokens),
		RunsOn:  Leader,
		Status:  http.StatusCreated,
	})
	UpdateToken = declare[None, api.TokenChange, None](Spec{
		Name:    "UpdateToken",
		Summary: "changes the privileges that the services of an API token or client certificate may have",
		Method:  http.MethodPost,
		Path:    "/shoal/tokens/{id}/update",
		Rights:  May(access.Update, access.Tokens),
		RunsOn:  Leader,
	})
	RotateToken = declare[RotateTokenParams, None, api.TokenSecret](Spec{
		Name:    "RotateToken",
		Summary: "replaces the secret of an API token and resets its expiry",
		Method:  http.MethodPost,
		Path:    "/shoal/tokens/{id}/rotate",
		Rights:  May(access.Update, access.Tokens),
		RunsOn:  Leader,
	})
	RemoveToken = declare[None, None, None](Spec{
		Name:    "RemoveToken",
		Summary: "revokes an API token or client certificate",
		Method:  http.MethodDelete,
		Path:    "/shoal/tokens/{id}",
		Rights:  May(access.Remove, access.Tokens),
		RunsOn:  Leader,
	})
	Roles = declare[None, None, []api.Role](Spec{
		Name:        "Roles",
		Summary:     "lists the roles",
		Method:      http.MethodGet,
		Path:        "/shoal/roles",
		Rights:      May(access.Read, access.Tokens),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	SetRole = declare[None, api.Role, None](Spec{
		Name:    "SetRole",
		Summary: "creates or replaces a role",
		Method:  http.MethodPost,
		Path:    "/shoal/roles",
		Rights:  May(access.Update, access.Tokens),
		RunsOn:  Leader,
	})
	RemoveRole = declare[None, None, None](Spec{
		Name:    "RemoveRole",
		Summary: "removes a role",
		Method:  http.MethodDelete,
		Path:    "/shoal/roles/{name}",
		Rights:  May(access.Remove, access.Tokens),
		RunsOn:  Leader,
	})
	LoginOffer = declare[None, None, api.LoginOffer](Spec{
		Name:    "LoginOffer",
		Summary: "lists the OpenID Connect providers that users can log in with",
		Method:  http.MethodGet,
		Path:    "/shoal/login",
		Rights:  Rights{Rule: Public},
		RunsOn:  AnyNode,
	})
	CanI = declare[CanIParams, None, api.Permission](Spec{
		Name:        "CanI",
		Summary:     "reports whether the caller may perform an action",
		Method:      http.MethodGet,
		Path:        "/shoal/can-i",
		Rights:      Rights{Rule: Authenticated},
		RunsOn:      Leader,
		AllowsStale: true,
	})
	CallerRights = declare[None, None, api.Rights](Spec{
		Name:        "CallerRights",
		Summary:     "returns the name and the rights of the caller",
		Method:      http.MethodGet,
		Path:        "/shoal/rights",
		Rights:      Rights{Rule: Authenticated},
		RunsOn:      Leader,
		AllowsStale: true,
	})
	CreateClientCert = declare[None, api.ClientCertRequest, api.ClientCert](Spec{
		Name:    "CreateClientCert",
		Summary: "signs a client certificate for the API",
		Method:  http.MethodPost,
		Path:    "/shoal/client-cert",
		Rights:  Rights{Rule: LocalAdmin},
		RunsOn:  Leader,
		Status:  http.StatusCreated,
	})
	AuditEntries = declare[AuditParams, None, Stream](Spec{
		Name:          "AuditEntries",
		Summary:       "streams entries of the audit log, one JSON object per line",
		Method:        http.MethodGet,
		Path:          "/shoal/audit/entries",
		Rights:        May(access.Read, access.AuditLog),
		RunsOn:        Leader,
		AllowsStale:   true,
		ResponseMedia: "application/x-ndjson",
	})
	CheckAuditLog = declare[None, None, api.AuditCheck](Spec{
		Name:    "CheckAuditLog",
		Summary: "verifies the hash chain of the audit log",
		Method:  http.MethodGet,
		Path:    "/shoal/audit/check",
		Rights:  May(access.Read, access.AuditLog),
		RunsOn:  Leader,
	})
)

// RotateTokenParams are the parameters of RotateToken.
type RotateTokenParams struct {
	// KeepOld is how long the token's old secret remains valid after the token is rotated, such as 24h.
	KeepOld string `query:"keepOld"`
}

// CanIParams are the parameters of the CanI endpoint, which checks whether the caller is allowed to perform
// an action.
type CanIParams struct {
	// Verb is the action, such as update.
	Verb string `query:"verb"`
	// Kind is the kind of object, such as service.
	Kind string `query:"kind"`
	// Stack limits the permission check to the objects of one stack.
	Stack string `query:"stack"`
}

// AuditParams are the parameters of AuditEntries.
type AuditParams struct {
	// User selects the entries of one user.
	User string `query:"user"`
	// Stack selects the entries of one stack.
	Stack string `query:"stack"`
	// Refused selects requests that were refused.
	Refused bool `query:"refused"`
	// After selects only the audit log entries whose sequence number is higher than this value.
	After string `query:"after"`
	// Before selects only the audit log entries whose sequence number is lower than this value.
	Before string `query:"before"`
	// Tail is the number of entries to return from the end, or "all".
	Tail string `query:"tail"`
	// Since is a timestamp, or a duration before now.
	Since string `query:"since"`
	// Until is a timestamp, or a duration before now.
	Until string `query:"until"`
	// Follow keeps the response open for new entries, until the leader changes.
	Follow bool `query:"follow"`
}
