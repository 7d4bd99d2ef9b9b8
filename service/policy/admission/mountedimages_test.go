package admission_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func mountedOf(s *api.Service) []string { return api.MountedImages(s.Spec.TaskTemplate.ContainerSpec) }

// TestMountedImagesNeedTheSameRegistry checks that a registry policy also applies to mounted images.
// Otherwise a service could mount an image from a forbidden registry and run a command from it.
func TestMountedImagesNeedTheSameRegistry(t *testing.T) {
	w, f := controltest.NewPolicyWorld(t)
	w.Policy("ours", api.PolicySpec{Registries: []string{"ghcr.io/acme"}})
	w.Policy("signed", api.PolicySpec{Signers: api.Signers{Keys: []string{f.Public(t)}}, Images: []string{"ghcr.io"}})
	evil := controltest.Spec("b", controltest.Image("ghcr.io/acme/base:1"), func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeImage, Source: "evil.example.com/x", Target: "/x"}}
		s.TaskTemplate.ContainerSpec.Command = []string{"/x/bin/evil"}
	})
	const refused = "policy ours refuses image evil.example.com/x (--registry): only images from ghcr.io/acme may run here"
	_, err := serviceapi.Create(t.Context(), w.Control, evil, "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, refused)
	previews, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{Spec: evil}})
	if err != nil || !strings.Contains(previews[0].Refused, refused) {
		t.Errorf("the preview says %+v, %v", previews, err)
	}
	if len(f.Asked) > 0 {
		t.Errorf("a registry was asked about a service that is refused anyway: %v", f.Asked)
	}

	f.Signed[controltest.DigestFor("ghcr.io/acme/base:1")] = true
	s := w.Create(controltest.Spec("web", controltest.Image("ghcr.io/acme/base:1")))
	next := specs.Copy(s.Spec)
	controltest.MountImage("evil.example.com/x")(&next)
	err = serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: next})
	controltest.WantError(t, err, errdefs.IsPermissionDenied, refused)
}

// TestMountedImagesAreLookedInto checks that signature and vulnerability policies apply to mounted images,
// that the service is pinned to the digest that was checked, and that the results are stored.
func TestMountedImagesAreLookedInto(t *testing.T) {
	w, f := controltest.NewPolicyWorld(t)
	old := w.Create(controltest.Spec("old", controltest.Image("acme/web:1"), controltest.MountImage("acme/tool:1234")))
	w.Policy("signed", api.PolicySpec{Signers: api.Signers{Keys: []string{f.Public(t)}}})
	web, tool := controltest.DigestFor("acme/web:1"), controltest.DigestFor("acme/tool:1234")
	f.Signed[web] = true
	both := controltest.Spec("web", controltest.Image("acme/web:1"), controltest.MountImage("acme/tool:1234"), controltest.MountImage("acme/tool:1234"))
	_, err := serviceapi.Create(t.Context(), w.Control, both, "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "policy signed refuses image acme/tool:1234 (--signed-by): the image has no signature")
	if n := strings.Count(err.Error(), "policy signed"); n != 1 {
		t.Errorf("%d messages about one image: %v", n, err)
	}
	problems, err := admission.TestPolicies(t.Context(), w.Control, "")
	if err != nil || len(problems) != 1 || problems[0].Service != "old" || problems[0].Image != "acme/tool:1234" {
		t.Errorf("the test says %+v, %v", problems, err)
	}

	f.Signed[tool] = true
	s := w.Create(both)
	pinned := "acme/tool:1234@" + tool
	if got := mountedOf(s); !slices.Equal(got, []string{pinned, pinned}) || s.Spec.TaskTemplate.ContainerSpec.Image != "acme/web:1@"+web {
		t.Errorf("nodes may use something else than what was checked: %s, %s", s.Spec.TaskTemplate.ContainerSpec.Image, got)
	}
	if got := mountedOf(&api.Service{Spec: both}); !slices.Equal(got, []string{"acme/tool:1234", "acme/tool:1234"}) {
		t.Errorf("the request was changed: %s", got)
	}
	if unused, _ := admission.UnusedVerdicts(w.View(), time.Now().Add(admission.VerdictAge+time.Hour)); len(unused) > 0 {
		t.Errorf("what is known of images in use would be removed: %+v", unused[0])
	}

	// The registry is not queried again for images that were already checked or that ran before the policy
	// existed, so a registry outage has no effect on them.
	f.Away, f.Asked = errors.New("registry away"), nil
	revision := s.Revision
	if s = w.Change(s.ID, func(s *swarm.ServiceSpec) { *s = specs.Copy(both) }); !slices.Equal(mountedOf(s), []string{pinned, pinned}) || s.Revision != revision {
		t.Errorf("deployed again without its digests, the service mounts %s", mountedOf(s))
	}
	w.Change(old.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
	if len(f.Asked) > 0 {
		t.Errorf("known images were asked for: %v", f.Asked)
	}
	next := specs.Copy(s.Spec)
	controltest.MountImage("acme/other:12")(&next)
	err = serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: next})
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "policy signed refuses image acme/other:12 (--signed-by): the image cannot be checked: registry away")
}

// TestWarningsOfMountedImages checks that each mounted image has its own policy warnings, which remain until
// the image is replaced. Policy conditions only apply to the container's main image.
func TestWarningsOfMountedImages(t *testing.T) {
	w, f := controltest.NewPolicyWorld(t)
	f.Found = []api.Finding{{ID: "CVE-1", Severity: api.SeverityCritical}}
	w.Policy("scan", api.PolicySpec{Mode: api.PolicyWarn, MaxSeverity: api.SeverityHigh, Scanner: "https://scanner.example"})
	w.Policy("named", api.PolicySpec{Require: []api.Requirement{{Expr: `image == "docker.io/acme/web"`}}})
	s := w.Create(controltest.Spec("web", controltest.Image("acme/web:1"), controltest.MountImage("acme/tool:1234")))
	want := func(what string, images ...string) {
		t.Helper()
		got := serviceapi.Warnings(t.Context(), w.Control, s.ID)
		if len(got) != len(images) {
			t.Fatalf("%s: warnings %q, want some about %q", what, got, images)
		}
		for i, name := range images {
			if !strings.Contains(got[i], "policy scan would refuse image "+name+" (--max-severity): CVE-1 is critical") {
				t.Errorf("%s: warning %q, want one about %s", what, got[i], name)
			}
		}
	}
	want("new", "acme/web:1", "acme/tool:1234")
	s = w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
	want("restarted", "acme/web:1", "acme/tool:1234")
	f.Found = nil
	s = w.Change(s.ID, controltest.Image("acme/web:22"))
	want("another image", "acme/tool:1234")
	s = w.Change(s.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts = nil })
	want("no mount")
}
