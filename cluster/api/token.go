package api

import (
	"path"
	"strings"
	"time"
)

// Token grants API access with the permissions of a role to users other than the local users of a manager's
// machine. A caller authenticates with the token's secret or with its client certificate.
type Token struct {
	Meta
	Name string
	// Certificate is true if the token is presented as a client certificate that contains the token's ID.
	Certificate bool `json:",omitempty"`
	// Hash is the SHA-256 hash of the token's secret. The secret has 160 random bits and is never stored.
	Hash []byte `json:",omitempty"`
	// OldHash is the hash of the secret from before the last rotation. That secret stays valid until OldUntil.
	OldHash  []byte    `json:",omitempty"`
	OldUntil time.Time `json:",omitzero"`
	// Role is the name of the token's role. Stacks holds name patterns for the stacks that the token is
	// restricted to, and is empty for all stacks.
	Role   string
	Stacks []string `json:",omitempty"`
	// Allow lists privileges that services created with this token may have, in addition to the privileges
	// that the role allows.
	Allow   []string  `json:",omitempty"`
	Expires time.Time `json:",omitzero"` // Expires is zero if the token never expires.
	// RotatedAt is when the secret was last replaced.
	RotatedAt time.Time `json:",omitzero"`
}

// Kind implements Object.
func (*Token) Kind() Kind { return KindToken }

// TokenRequest is a request to create a token. For a client certificate, Expiry is the lifetime of the certificate.
type TokenRequest struct {
	Name   string
	Role   string        `json:",omitempty"`
	Stacks []string      `json:",omitempty"`
	Allow  []string      `json:",omitempty"`
	Expiry time.Duration `json:",omitempty"` // Expiry is 0 if the token should never expire.
}

// TokenChange is a request to add privileges to, or remove privileges from, a token or certificate.
type TokenChange struct {
	AddAllow    []string `json:",omitempty"`
	RemoveAllow []string `json:",omitempty"`
}

// TokenSecret is the response to a TokenRequest. The secret cannot be retrieved again later.
type TokenSecret struct {
	Secret  string
	Expires time.Time `json:",omitzero"`
}

// TokenSummary holds the fields of a token that API clients can read.
type TokenSummary struct {
	ID          string
	Name        string
	Certificate bool `json:",omitempty"`
	Role        string
	Stacks      []string `json:",omitempty"`
	Allow       []string `json:",omitempty"`
	CreatedAt   time.Time
	Expires     time.Time `json:",omitzero"`
}

// Role is a named set of access control rules, defined by an administrator.
type Role struct {
	Meta  `json:",omitzero"`
	Name  string
	Rules []Rule
	// Allow lists the privileges that services may have when they are created by a user with this role.
	Allow []string `json:",omitempty"`
	// LogOnly makes the managers log requests that the role does not permit, but still allow them.
	LogOnly bool `json:",omitempty"`
}

// Rule permits verbs on kinds of objects in the listed stacks, or in all stacks if Stacks is empty.
type Rule struct {
	Verbs  []string
	Kinds  []string
	Stacks []string `json:",omitempty"`
}

// Kind implements Object.
func (*Role) Kind() Kind { return KindRole }

// Permission is the result of checking whether a caller may perform an action.
type Permission struct {
	Allowed bool
	Why     string // Why is the reason if the action is denied.
	// IsOnlyLogged is set if the caller's role is in log-only mode, so that a denied action succeeds all the same.
	IsOnlyLogged bool `json:",omitempty"`
}

// Rights lists the actions that a caller may perform, either on all objects or only on the objects of certain stacks.
type Rights struct {
	Who string // Who is the caller's name, together with the name of the token or login used.
	// ID uniquely identifies the caller, because several callers may have the same name.
	ID  string `json:",omitempty"`
	All bool   `json:",omitempty"` // All is true if the caller has full access.
	// Allowed lists the permitted actions, each as a verb and an object kind, such as "update service"; see
	// "shoal can-i".
	Allowed []string `json:",omitempty"`
}

// OIDCLabel is the cluster label that lists, as JSON, the OpenID Connect providers that the cluster accepts;
// see access.ParseIssuers.
const OIDCLabel = SettingPrefix + "oidc"

// LoginOffer lists the identity providers that users can log in with. Any client that can reach the API may read it.
type LoginOffer struct {
	Issuers []LoginIssuer
}

// LoginIssuer is an OpenID Connect provider that a cluster accepts.
type LoginIssuer struct {
	Issuer   string
	ClientID string
	Scopes   []string `json:",omitempty"` // If Scopes is empty, the client chooses the scopes.
}

// Requester is the caller who submitted a service's spec. Actions that the cluster later takes because of the
// spec, such as promoting a canary, run with the requester's permissions.
type Requester struct {
	// Means is the method by which the caller authenticated. This field and the following fields have the
	// same meaning as in access.Caller.
	Means string
	ID    string `json:",omitempty"`
	Name  string `json:",omitempty"`
	// Person is the unverified name from PersonHeader.
	Person string `json:",omitempty"`
	// Issuer, Groups and Claims are set for a caller who logged in through an identity provider.
	Issuer string              `json:",omitempty"`
	Groups []string            `json:",omitempty"`
	Claims map[string][]string `json:",omitempty"`
	Scope  *Scope              `json:",omitempty"` // Scope restricts which objects the names in the spec may refer to.
	// GuardedImages is set if the spec's image registries were chosen by a caller who may not use the host
	// network (PrivilegeHostNetwork). Connections to those registries are then blocked from reaching
	// node-local IP addresses; see OutboundLimit.
	GuardedImages bool `json:",omitempty"`
	// ImageAuthor is the caller who chose the spec's image, who may be an earlier requester. It is nil if that
	// caller is unknown.
	ImageAuthor *ImageAuthor `json:",omitempty"`
}

// ImageAuthor describes the permissions of the caller who chose a service's image. The zero value stands for an
// administrator. It has no personal data, because it is sent to the nodes as part of a revision.
type ImageAuthor struct {
	// ID is the ID of the caller's token or certificate. While that exists, its current permissions apply.
	ID string `json:",omitempty"`
	// Roles lists the roles that the caller had. They apply to a login, and after the token was removed.
	Roles []RoleBinding `json:",omitempty"`
}

// IsAdmin reports whether the caller had all permissions.
func (a *ImageAuthor) IsAdmin() bool { return len(a.Roles) == 0 }

// RoleBinding is a role as one caller has it. The fields have the same meaning as in Token.
type RoleBinding struct {
	Role   string
	Stacks []string `json:",omitempty"`
	Allow  []string `json:",omitempty"`
}

// Scope returns the restriction on which objects the names in the service's spec may refer to. It returns nil
// if there is no restriction.
func (s *Service) Scope() *Scope {
	if s.Requester == nil {
		return nil
	}
	return s.Requester.Scope
}

// These privileges allow a service to use objects of another stack. Unlike other such privileges, they are
// also checked on the nodes.
const (
	UseAuthServer = "auth-server"
	UseVolume     = "volume"
)

// Permits reports whether an entry in a role's allow list, such as volume:shop_*, volume or *, grants the
// privilege with the given name and value.
func Permits(allowed, name, value string) bool {
	has, pattern, valued := strings.Cut(allowed, ":")
	return allowed == "*" || has == name && (!valued || Matches(pattern, value))
}

// IsPattern reports whether a string contains wildcard characters, so that it can match names other than itself.
func IsPattern(text string) bool { return strings.ContainsAny(text, `*?[\`) }

// Matches reports whether a name matches a pattern in which * stands for any text.
func Matches(pattern, name string) bool {
	ok, err := path.Match(pattern, name)
	return err == nil && ok
}

// AccessOptions selects entries from the access log of HTTP requests that the nodes' reverse proxies routed
// to a service.
type AccessOptions struct {
	Service string // Service is the ID of the service.
	Format  string // Format is AccessCommon, AccessCombined or AccessJSON.
	Follow  bool
	// Since is a Unix time or an RFC 3339 time. Only requests that finished after that time are returned. An
	// empty value selects all requests.
	Since string
	Tail  string // Tail is "all" or a number of entries.
	// Query replaces Service. Each entry in the JSON format then also has the ID of its service.
	Query *RequestQuery `json:",omitempty"`
}

// These are the access log formats: the common and combined formats used by web servers, and a JSON format
// that includes all known fields.
const (
	AccessCommon   = "common"
	AccessCombined = "combined"
	AccessJSON     = "json"
)
