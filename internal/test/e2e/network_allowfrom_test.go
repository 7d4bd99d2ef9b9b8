package e2e

import (
	"fmt"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
)

// allowFrom tests restricting which clients may connect to a running service that has a task on every node.
func (b *netBed) allowFrom(t *testing.T) {
	allow := func(args ...string) {
		t.Helper()
		testbed.Must(t, b.h.Shoal(append(append([]string{"service", "update", "-d"}, args...), "both")...))
	}
	reaches := func(client string, want bool) {
		t.Helper()
		var questions []webapp.Question
		for _, p := range b.spots["both"] {
			for network, addr := range p.addrs {
				if b.spots[client][0].addrs[network] != "" && network != "ingress" {
					questions = append(questions, webapp.Question{"get", "http://" + addr + "/"}, webapp.Question{"ask", addr + ":80", "hello"})
				}
			}
		}
		questions = append(questions, webapp.Question{"get", "http://both/"})
		testbed.Eventually(t, patience, func() error {
			replies, err := talkFromAll(t, b.spots[client], questions...)
			if err != nil {
				return err
			}
			for j, p := range b.spots[client] {
				for i, r := range replies[j] {
					if (r.Error == "") != want {
						return fmt.Errorf("%s on %s, %v: %q", client, p.host.Name, questions[i], r.Error)
					}
				}
			}
			return nil
		})
	}
	allow("--label-add", "shoal.allow-from=db")
	reaches("web", false)
	reaches("db", true)
	reaches("both", true)
	for _, h := range b.bed.Hosts() {
		if err := reach(b.bed.Client(), h.IP.String()+":8181"); err != nil {
			t.Errorf("the published port is closed, too: %v", err)
		}
	}
	contains(t, testbed.Must(t, b.h.Shoal("explain", "--from", "web", "--to", "both")), "web may not connect to both")
	allow("--label-add", "shoal.allow-from=db,web")
	reaches("web", true)
	allow("--label-rm", "shoal.allow-from")
}
