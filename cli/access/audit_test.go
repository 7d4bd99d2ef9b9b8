package access

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestAuditWho(t *testing.T) {
	for want, e := range map[string]api.AuditEntry{
		"the swarm":                 {},
		"unknown (192.0.2.7)":       {From: "192.0.2.7", Node: "h1"},
		"ci (192.0.2.7)":            {Means: "token", User: "ci", From: "192.0.2.7", Node: "h1"},
		"root (h1)":                 {Means: "socket", User: "root", Node: "h1"},
		"the swarm on behalf of ci": {Means: "token", User: "ci", OnBehalf: true},
	} {
		if got := auditWho(&e); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
