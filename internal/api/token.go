package api

import (
	"path"
	"strings"
	"time"
)

// Token gives somebody else than the users of a manager's machine access to the API, with the
// rights of a role: whoever presents its secret, or holds its certificate.
type Token struct {
	Meta
	Name string
	// Certificate is set if it is presented as a client certificate, which names the token's ID.
	Certificate bool `json:",omitempty"`
	// Hash is the SHA-256 of the secret, which has 160 random bits and is stored nowhere.
	Hash []byte `json:",omitempty"`
	// OldHash is that of the secret before the last rotation, which works until OldUntil.
	OldHash  []byte    `json:",omitempty"`
	OldUntil time.Time `json:",omitzero"`
	// Role is the name of the role, and Stacks are patterns for the names of the stacks that it
	// is limited to; none for all.
	Role   string
	Stacks []string `json:",omitempty"`
	// Allow are privileges that its services may have besides those that the role allows.
	Allow   []string  `json:",omitempty"`
	Expires time.Time `json:",omitzero"` // zero if it does not
	// RotatedAt is when the secret was last replaced.
	RotatedAt time.Time `json:",omitzero"`
}

// Kind implements Object.
func (*Token) Kind() Kind { return KindToken }

// TokenRequest asks for a token. For a certificate, Expiry is that of the certificate.
type TokenRequest struct {
	Name   string
	Role   string        `json:",omitempty"`
	Stacks []string      `json:",omitempty"`
	Allow  []string      `json:",omitempty"`
	Expiry time.Duration `json:",omitempty"` // 0 if it does not expire
}

// TokenChange adds privileges to a token or certificate, or takes some away.
type TokenChange struct {
	AddAllow    []string `json:",omitempty"`
	RemoveAllow []string `json:",omitempty"`
}

// TokenSecret is the answer to a TokenRequest. Nobody can read the secret again.
type TokenSecret struct {
	Secret  string
	Expires time.Time `json:",omitzero"`
}

// TokenSummary is what can be read of a token.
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

// Role is a named set of rules that an administrator wrote.
type Role struct {
	Meta  `json:",omitzero"`
	Name  string
	Rules []Rule
	// Allow are privileges that services created by its holders may have.
	Allow []string `json:",omitempty"`
	// LogOnly makes the managers log what the role does not allow, and let it pass.
	LogOnly bool `json:",omitempty"`
}

// Rule allows verbs on kinds of objects, in some stacks or, without any, in all.
type Rule struct {
	Verbs  []string
	Kinds  []string
	Stacks []string `json:",omitempty"`
}

// Kind implements Object.
func (*Role) Kind() Kind { return KindRole }

// Permission is the answer to the question whether a caller may do something.
type Permission struct {
	Allowed bool
	Why     string // if not
}

// Rights are what a caller may do, with all objects or only with those of some stacks.
type Rights struct {
	Who string // the caller's name, and that of its token or login
	// ID tells callers apart: several may have the same name.
	ID  string `json:",omitempty"`
	All bool   `json:",omitempty"` // it may do everything
	// Allowed has a verb and a kind each, such as "update service"; see "shoal can-i".
	Allowed []string `json:",omitempty"`
}

// OIDCLabel is the label of the cluster with the OpenID Connect providers that it accepts, as JSON;
// see access.ParseIssuers.
const OIDCLabel = SettingPrefix + "oidc"

// LoginOffer tells everybody who reaches the API where people can log in.
type LoginOffer struct {
	Issuers []LoginIssuer
}

// LoginIssuer is an OpenID Connect provider that a cluster accepts.
type LoginIssuer struct {
	Issuer   string
	ClientID string
	Scopes   []string `json:",omitempty"` // none for those that the client chooses
}

// Requester is the caller who asked for a service's spec. What the cluster does later because of the
// spec, such as promoting a new version, it does with the requester's rights.
type Requester struct {
	Means string // see access.Caller, also for the others
	ID    string `json:",omitempty"`
	Name  string `json:",omitempty"`
	// Issuer, Groups and Claims are those of a login.
	Issuer string              `json:",omitempty"`
	Groups []string            `json:",omitempty"`
	Claims map[string][]string `json:",omitempty"`
	Scope  *Scope              `json:",omitempty"` // of the names in the spec
	// GuardedImages is set if a caller without PrivilegeHostNetwork chose the registries of the spec; see OutboundLimit.
	GuardedImages bool `json:",omitempty"`
}

// Scope returns what the names in the service's spec can mean; nil for anything.
func (s *Service) Scope() *Scope {
	if s.Requester == nil {
		return nil
	}
	return s.Requester.Scope
}

// Names of privileges to use an object of another stack, for which nodes ask, too.
const (
	UseAuthServer = "auth-server"
	UseVolume     = "volume"
)

// Permits reports whether a role that allows one privilege, such as volume:shop_*, volume or *, gives
// another one.
func Permits(allowed, name, value string) bool {
	has, pattern, valued := strings.Cut(allowed, ":")
	return allowed == "*" || has == name && (!valued || Matches(pattern, value))
}

// IsPattern reports whether a text can match other names than itself.
func IsPattern(text string) bool { return strings.ContainsAny(text, `*?[\`) }

// Matches compares a name with a pattern, in which * stands for any text.
func Matches(pattern, name string) bool {
	ok, err := path.Match(pattern, name)
	return err == nil && ok
}

// AccessOptions select HTTP requests that the nodes' routers led to a service.
type AccessOptions struct {
	Service string // its ID
	Format  string // AccessCommon, AccessCombined or AccessJSON
	Follow  bool
	Since   string // Unix time or RFC 3339: only requests that ended since then; "" for all
	Tail    string // "all" or a number
}

// The formats of requests: the two usual ones of web servers, and JSON with everything that is
// known.
const (
	AccessCommon   = "common"
	AccessCombined = "combined"
	AccessJSON     = "json"
)
