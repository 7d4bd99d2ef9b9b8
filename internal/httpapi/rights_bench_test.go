package httpapi

import (
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// BenchmarkRights measures the same small request for a local user with full access and for a token that is
// limited to one stack. The difference is the cost of evaluating the access control rules.
func BenchmarkRights(b *testing.B) {
	w := newWorld(b)
	token := w.token(api.TokenRequest{Name: "ci", Role: access.Deploy, Stacks: []string{"shop"}})
	for name, header := range map[string]string{"everything": "", "token": "Bearer " + token} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				r := httptest.NewRequestWithContext(withCaller(b.Context(), administrator()), "GET", "/services/shop", nil)
				if header != "" {
					r.Header.Set("Authorization", header)
				}
				rec := httptest.NewRecorder()
				w.handler.ServeHTTP(rec, r)
				if rec.Code != 200 {
					b.Fatal(rec.Body)
				}
			}
		})
	}
}

// BenchmarkRecheck measures the authorization check that runs every second for a followed log, to verify that
// the client may still read the log.
func BenchmarkRecheck(b *testing.B) {
	w := newWorld(b)
	secret := w.token(api.TokenRequest{Name: "ci", Role: access.Deploy, Stacks: []string{"shop"}})
	c := w.node.Control()
	token, err := c.Authenticate(secret)
	if err != nil {
		b.Fatal(err)
	}
	i := access.Issuer{URL: "https://id.test", ClientID: "shoal"}
	for n := range 50 {
		i.Roles = append(i.Roles, fmt.Sprintf("group=team%d:deploy@shop", n))
	}
	if err := w.acceptLogins(i); err != nil {
		b.Fatal(err)
	}
	login := access.Caller{Means: access.Login, Issuer: i.URL, Name: "ann", Groups: []string{"team49"}, Expires: time.Now().Add(time.Hour)}
	for name, caller := range map[string]access.Caller{"token": token, "login with 50 roles": login} {
		b.Run(name, func(b *testing.B) {
			again := &checks{node: w.node, caller: caller, list: []control.AccessCheck{feature.Permits(endpoint.May(access.Read, access.Services)), c.ServiceCheck("shop", access.Read)}}
			for s := range c.View().Services.By(store.ByName, "shop") {
				again.list[1] = c.ServiceCheck(s.ID, access.Read)
			}
			for b.Loop() {
				if err := again.run(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
