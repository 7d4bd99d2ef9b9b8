// Package access implements access control (RBAC). It has no side effects: it takes a caller's permissions
// and the action that a request asks for, and returns a decision.
package access

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Means is the method by which a caller authenticated.
type Means string

// These are the authentication methods.
const (
	Socket      Means = "socket"      // Socket means that the caller opened the API's unix socket.
	Certificate Means = "certificate" // Certificate means a client certificate from the cluster's own certificate authority (CA).
	Token       Means = "token"
	Login       Means = "login" // Login means that an OpenID Connect provider authenticated the caller.
	// Branch stands for the files of a git branch, which the leader deploys as a preview environment. The ID is the preview's
	// stack. No client can authenticate in this way.
	Branch Means = "branch"
)

// Caller identifies the sender of a request. The zero value stands for the cluster itself.
type Caller struct {
	Means Means
	// ID is the token's ID, the certificate's serial number, or the user's subject at the OpenID Connect provider.
	ID   string `json:",omitempty"`
	Name string // Name is the display name: the name of the token, certificate or local user, or an email address.
	// Person is the name that a client on the socket has reported for its user; see api.PersonHeader.
	Person string `json:",omitempty"`
	// SecretFingerprint identifies the token secret that the caller presented. Managers that run earlier
	// releases send an empty fingerprint, which matches any secret.
	SecretFingerprint string `json:",omitempty"`
	// From is the client's address, or "" for a client on the same machine.
	From string `json:",omitempty"`
	// Node is the name of the manager or worker that received the request.
	Node string `json:",omitempty"`
	// Groups lists the user's groups at the OpenID Connect provider.
	Groups []string `json:",omitempty"`
	// Issuer is the URL of the OpenID Connect provider, and Claims holds the claims that are mapped to roles;
	// see Issuer.Person.
	Issuer string              `json:",omitempty"`
	Claims map[string][]string `json:",omitempty"`
	// Expires is when an OpenID Connect login expires. It is zero for other authentication methods.
	Expires time.Time `json:",omitzero"`
	// OnBehalf is true if the cluster performs an action automatically on behalf of the user who requested a
	// service earlier. The function OnBehalfOf sets this field.
	OnBehalf bool `json:"-"`
	// IgnoresExpiry is set for the steps of a deployment that was accepted while the caller's token or login was valid.
	IgnoresExpiry bool `json:"-"`
}

// Requester returns the caller in the form that is stored with a service, or nil if the caller is the cluster
// itself. The result has no SecretFingerprint, so that stored requests stay valid when a token's secret is
// rotated.
func (c Caller) Requester() *api.Requester {
	if c.Means == "" {
		return nil
	}
	return &api.Requester{Means: string(c.Means), ID: c.ID, Name: c.Name, Person: c.Person, Issuer: c.Issuer, Groups: c.Groups, Claims: c.Claims}
}

// OnBehalfOf returns the caller who requested a service, for actions that the cluster later performs on that
// service on the caller's behalf.
func OnBehalfOf(r *api.Requester) Caller {
	return Caller{
		Means: Means(r.Means), ID: r.ID, Name: r.Name, Person: r.Person, Issuer: r.Issuer, Groups: r.Groups, Claims: r.Claims, OnBehalf: true,
	}
}

// String returns the caller for messages and logs, such as "token ci from 192.0.2.7".
func (c Caller) String() string {
	if c.Means == "" {
		return "the cluster"
	}
	text := api.DescribeCaller(string(c.Means), c.Name, c.Person)
	if c.From != "" {
		text += " from " + c.From
	}
	return text
}

// Entry returns an audit log entry for something that the caller does to an object. kind and name identify
// the object, and action is what the caller does.
func (c Caller) Entry(action, kind, name string) api.AuditEntry {
	return api.AuditEntry{
		Means: string(c.Means), User: c.Name, Person: c.Person, Credential: c.ID, From: c.From, Node: c.Node, OnBehalf: c.OnBehalf,
		Action: action, Kind: kind, Name: name,
	}
}
