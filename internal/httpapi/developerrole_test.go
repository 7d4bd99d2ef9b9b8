package httpapi

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestDeveloperSeesOnlyOwnBackups(t *testing.T) {
	w := newWorld(t)
	at := time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)
	target := &api.FullBackupTarget{Meta: api.Meta{ID: "t"}, Data: map[string]time.Time{"shop": at}, CompleteAt: at}
	target.Plan.Target.URL = "s3://backups"
	target.Outcome = &api.FullBackupOutcome{
		Backup: &api.FullBackup{Stacks: []string{"blog", "shop"}, Missing: []string{"volume blog"}}, Warnings: []string{"blog"}, Damage: "blog",
	}
	target.Verification = &api.Verification{Results: api.VerificationStatus{Error: "blog", Stacks: []api.StackVerification{{Stack: "blog"}, {Stack: "shop"}}}}
	if err := w.node.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(target) }); err != nil {
		t.Fatal(err)
	}
	want := func(token, method, path, sent string, status int, part string) string {
		t.Helper()
		got, body := w.call(token, method, path, sent)
		if got != status || !strings.Contains(body, part) {
			t.Errorf("%s %s: got %d %s, want %d with %q", method, path, got, body, status, part)
		}
		return body
	}
	developer := w.token(api.TokenRequest{Name: "ann", Role: access.Developer, Stacks: []string{"shop"}})
	if body := want(developer, "GET", "/shoal/backups", "", http.StatusOK, `"Stack":"shop"`); strings.Contains(body, "blog") {
		t.Errorf("the list names another stack: %s", body)
	}
	want(developer, "POST", "/shoal/volumes/shop/backups", `{"Target": {"URL": "/etc"}}`, http.StatusForbidden, "leave out the TARGET")
	want(developer, "POST", "/shoal/volumes/shop/backups", `{"Node": "w1"}`, http.StatusForbidden, "leave out --node")
	want(developer, "POST", "/shoal/volumes/blog/backups", "{}", http.StatusNotFound, "")

	trial := api.Role{Name: "trial", Rules: access.BuiltIn()[0].Rules, LogOnly: true}
	if err := clusterapi.SetRole(t.Context(), w.node.Control(), trial); err != nil {
		t.Fatal(err)
	}
	for _, role := range []string{access.View, access.Deploy, access.Admin, trial.Name} {
		token := w.token(api.TokenRequest{Name: role, Role: role, Stacks: []string{"shop"}})
		want(token, "GET", "/shoal/volumes/shop", "", http.StatusOK, `"FullBackupAt":"2026-03-04T05:06:07Z"`)
		want(token, "GET", "/shoal/backups", "", http.StatusForbidden, "")
		want(token, "POST", "/shoal/volumes/shop/backups", "{}", http.StatusForbidden, "")
	}
}

func TestCustomRoleReplacesTheDeveloperRole(t *testing.T) {
	u := newProjectUser(t, map[string]string{"role.yaml": "rules: [{verbs: [read], kinds: ['*']}]"})
	u.run("", "role set developer role.yaml", 0)
	ann := u.token("--role developer ann")
	u.run("", ann+"can-i exec service", 1, "may not exec")
	if names := u.output("", "role ls --quiet", 0); strings.Count(names, "developer") != 1 {
		t.Errorf("the roles are %q", names)
	}
	u.run("", "role rm developer", 1, "in use by token ann")
	u.run("", "token rm ann", 0)
	u.run("", "role rm developer", 0)
	bob := u.token("--role developer --stack shop bob")
	for _, verb := range []string{"update", "exec", "port-forward", "list-backups"} {
		u.run("", bob+"can-i "+verb+" service --stack shop", 0)
		u.run("", bob+"can-i "+verb+" service --stack blog", 1)
	}
	u.run("", "role set deploy role.yaml", 1, "built-in")
}
