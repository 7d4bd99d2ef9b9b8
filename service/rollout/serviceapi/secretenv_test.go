package serviceapi_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// withSecretVariable creates a secret of stack vault, and returns the change that makes it the variable PASSWORD.
func withSecretVariable(t *testing.T, w *controltest.World, name, data string) func(*swarm.ServiceSpec) {
	file := controltest.Config(name, []byte(data))
	file.Labels = map[string]string{api.StackLabel: "vault"}
	id, err := secrets.CreateFile(t.Context(), w.Control, api.KindSecret, file)
	if err != nil {
		t.Fatal(err)
	}
	return func(s *swarm.ServiceSpec) {
		c := s.TaskTemplate.ContainerSpec
		c.Secrets = []*swarm.SecretReference{{SecretID: id, SecretName: name, File: &swarm.SecretReferenceFileTarget{Name: name}}}
		c.Env = []string{"PASSWORD=secret://" + name, "OTHER=secret://typo"}
	}
}

func TestSecretVariables(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	binary := controltest.Spec("shop_web", controltest.InStack("shop"), withSecretVariable(t, w, "vault_binary", "a\x00b"))
	_, err := serviceapi.Create(t.Context(), w.Control, binary, "")
	controltest.WantError(t, err,
		errdefs.IsInvalidArgument, "secret vault_binary cannot be the variable PASSWORD: it contains a NUL")
	// A caller who may not use the secret learns nothing about its data.
	_, err = serviceapi.Create(t.Context(), w.LimitedTo("shop"), binary, "")
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "")

	s := w.Create(controltest.Spec("web", withSecretVariable(t, w, "vault_text", "hunter2")))
	if got := serviceapi.Warnings(t.Context(), w.Control, s.ID); len(got) != 1 || !strings.Contains(got[0], "OTHER keeps the text") {
		t.Errorf("warnings: %q", got)
	}
	unfit := swarm.ConfigSpec{Data: []byte{0}}
	_, err = secrets.Replace(t.Context(), w.Control, api.KindSecret, "vault_text", unfit, secrets.MoveAll)
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "service web: secret vault_text cannot be")
	_, err = secrets.WouldReplace(w.LimitedTo("vault"), api.KindSecret, "vault_text", unfit)
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "a service of another stack")
	if w.Service(s.ID).Revision != s.Revision {
		t.Error("refused data has updated the service")
	}
}
