package docker

import (
	"encoding/json"
	"net/http"
	"path"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestSubnetsOfConfigNetwork tests reading the subnets of a config-only network. Docker 29 and later do not
// show these subnets, but a temporary network that is created from the configuration shows them.
func TestSubnetsOfConfigNetwork(t *testing.T) {
	lan := []network.IPAMConfig{{Subnet: "192.0.2.0/24", IPRange: "192.0.2.128/29"}}
	for version, hidden := range map[string]bool{"1.50": false, "1.56": true} {
		var made []string
		e := fakeEngineAt(t, version, func(w http.ResponseWriter, r *http.Request) {
			name := path.Base(r.URL.Path)
			switch {
			case r.Method == http.MethodPost:
				var req network.CreateRequest
				if err := json.NewDecoder(r.Body).Decode(&req); err != nil || req.ConfigFrom == nil || req.ConfigFrom.Network != "lan-config" || req.Driver != "macvlan" {
					t.Errorf("created: %+v, %v", req, err)
				}
				made = append(made, req.Name)
				w.WriteHeader(http.StatusCreated)
				_, _ = w.Write([]byte(`{"Id":"trial"}`))
			case r.Method == http.MethodDelete && name == "trial":
				made = made[:len(made)-1]
				w.WriteHeader(http.StatusNoContent)
			case r.Method == http.MethodDelete:
				w.WriteHeader(http.StatusNotFound)
			default:
				n := network.Inspect{Name: name, ConfigOnly: name == "lan-config", Labels: map[string]string{"a": "b"}, Options: map[string]string{"parent": "eth0"}}
				if name == "trial" || !hidden {
					n.IPAM.Config = lan
				}
				_ = json.NewEncoder(w).Encode(n)
			}
		})
		c, err := e.Conn.engine(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		n := &api.Network{Meta: api.Meta{ID: "n1"}}
		n.Spec.Name, n.Spec.ConfigFrom = "lan", &network.ConfigReference{Network: "lan-config"}
		n.Spec.DriverConfiguration = &swarm.Driver{Name: "macvlan"}
		opts, err := e.Networks.nodeLocalOptions(t.Context(), c, n)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(lan, opts.IPAM.Config); diff != "" || opts.Options["parent"] != "eth0" || opts.Labels["a"] != "b" {
			t.Errorf("API %s: %+v\n%s", version, opts, diff)
		}
		if len(made) > 0 {
			t.Errorf("API %s: %s is left over", version, strings.Join(made, ", "))
		}
	}
}
