package controltest

import (
	"encoding/json"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

// AcceptLogins makes the cluster accept one OpenID Connect provider, with these mappings of claims to roles.
func (w *World) AcceptLogins(roles ...string) {
	w.T.Helper()
	text, err := json.Marshal([]access.Issuer{{URL: "https://id.example.com", ClientID: "shoal", Roles: roles}})
	if err != nil {
		w.T.Fatal(err)
	}
	cl := api.Clone(w.View().Cluster())
	cl.Spec.Labels = map[string]string{api.OIDCLabel: string(text)}
	w.Put(cl)
}

// LogIn returns a Control with the permissions of a user who has logged in through the provider of
// AcceptLogins. The user's ID token is valid for five minutes.
func (w *World) LogIn(subject string, claims map[string]any) *control.Control {
	w.T.Helper()
	if claims == nil {
		claims = map[string]any{}
	}
	claims["sub"] = subject
	caller := w.Issuers()[0].Person(subject, claims)
	caller.Expires = w.Now().Add(5 * time.Minute)
	c, err := w.As(caller)
	if err != nil {
		w.T.Fatal(err)
	}
	return c
}
