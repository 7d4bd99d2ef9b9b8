package volumeapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestChangeOfDriverOptions(t *testing.T) {
	type options = map[string]string
	bind := func(device string) options { return options{"type": "none", "o": "bind", "device": device} }
	nfs := func(server string) options { return options{"type": "nfs", "o": "addr=" + server, "device": ":/data"} }
	tmpfs := func(size string) options { return options{"type": "tmpfs", "o": "size=" + size, "device": "tmpfs"} }
	plain, bound := api.VolumeFacts{Exists: true}, api.VolumeFacts{Exists: true, Driver: "none", HostPath: "/srv/a"}
	share, memory := api.VolumeFacts{Exists: true, Driver: "nfs"}, api.VolumeFacts{Exists: true, Driver: "tmpfs"}
	for name, tt := range map[string]struct {
		had, want        options
		isNew, isRefused bool
		facts            api.VolumeFacts
	}{
		"another server":                   {had: nfs("a"), want: nfs("b"), facts: share},
		"another type of share":            {had: nfs("a"), want: options{"type": "cifs", "device": "//a/data"}, facts: share, isRefused: true},
		"a larger tmpfs":                   {had: tmpfs("1m"), want: tmpfs("8m"), facts: memory},
		"from a tmpfs to a share":          {had: tmpfs("1m"), want: nfs("a"), facts: memory},
		"from a share to a tmpfs":          {had: nfs("a"), want: tmpfs("1m"), facts: share, isRefused: true},
		"from a share to a plain volume":   {had: nfs("a"), facts: share, isRefused: true},
		"from a plain volume to a share":   {want: nfs("a"), facts: plain, isRefused: true},
		"a quota":                          {want: options{"size": "1G"}, facts: plain, isRefused: true},
		"another directory":                {had: bind("/srv/a"), want: bind("/srv/b"), facts: bound, isRefused: true},
		"another directory, without data":  {had: bind("/srv/a"), want: bind("/srv/b")},
		"back to the engine's directory":   {had: bind("/srv/b"), want: bind("/srv/a"), facts: bound},
		"a mismatch that does not change":  {had: bind("/srv/b"), want: bind("/srv/b"), facts: bound},
		"a new service, another directory": {isNew: true, want: bind("/srv/b"), facts: bound, isRefused: true},
		"a new service, the same":          {isNew: true, want: bind("/srv/a/"), facts: bound},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			spec := func(o options) swarm.ServiceSpec {
				return controltest.Spec("db", mounts("data", api.StackLabel+"=shop"), driverOptions(o))
			}
			var err error
			if tt.isNew {
				w.answers["node2"].Volumes["data"] = tt.facts
				_, err = serviceapi.Create(t.Context(), w.Control, spec(tt.want), "")
			} else {
				s := w.Create(spec(tt.had))
				w.answers["node2"].Volumes["data"] = tt.facts
				err = serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: spec(tt.want)})
			}
			if (err != nil) != tt.isRefused || err != nil && !strings.Contains(err.Error(), "volume data exists on node n2") {
				t.Errorf("got %v, want a refusal: %t", err, tt.isRefused)
			}
		})
	}
}

func TestRemovedDriverOptionsOfARemovedStack(t *testing.T) {
	for creator, isRefused := range map[string]bool{"shop": true, "": false} {
		w := newWorld(t)
		w.answers["node2"].Volumes["data"] = api.VolumeFacts{Exists: true, Driver: "nfs", Labels: map[string]string{api.StackLabel: creator}}
		spec := controltest.Spec("db", mounts("data", api.StackLabel+"=shop"))
		spec.Labels = map[string]string{api.StackLabel: "shop"}
		previews, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{Spec: spec}})
		if err != nil {
			t.Fatal(err)
		}
		if got := previews[0].Refused; strings.Contains(got, "volume data exists on node n2") != isRefused {
			t.Errorf("a volume of stack %q: got %q, want a refusal: %t", creator, got, isRefused)
		}
	}
}

func TestNewOptionsDoNotSplitASharedVolume(t *testing.T) {
	w := newWorld(t)
	spec := func(server string) swarm.ServiceSpec {
		options := map[string]string{"type": "nfs", "o": "addr=" + server, "device": ":/data"}
		return controltest.Spec("db", mounts("data", api.StackLabel+"=shop"), driverOptions(options))
	}
	s := w.Create(spec("a"))
	w.Create(controltest.Spec("reader", mounts("data")))
	w.answers["node2"].Volumes["data"] = api.VolumeFacts{Exists: true, Driver: "nfs"}
	err := serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: spec("b")})
	if err == nil || !strings.Contains(err.Error(), "another service mounts it without options") {
		t.Errorf("got %v, want a refusal", err)
	}
}
