package console

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// A generated stack file has a required variable in place of each credential. The console fills it in from the running
// service. Anywhere else, the file is refused instead of being deployed with a wrong password.

var maskedName = lazyregexp.New(`\bMASKED_[0-9A-F]{12}\b`)

// maskedNameOf depends on the service's ID, so that a file from a stranger cannot refer to a credential.
func maskedNameOf(serviceID, variable string) string {
	sum := sha256.Sum256([]byte(serviceID + " " + variable))
	return fmt.Sprintf("MASKED_%X", sum[:6])
}

// maskCredentials replaces the values that look like credentials with names, and returns the values by these names.
func maskCredentials(services []swarm.Service) map[string]string {
	values := map[string]string{}
	for _, s := range services {
		container := s.Spec.TaskTemplate.ContainerSpec
		if container == nil {
			continue
		}
		for i, variable := range container.Env {
			if name, value, _ := strings.Cut(variable, "="); looksLikeCredential(name, value) {
				masked := maskedNameOf(s.ID, name)
				values[masked] = value
				container.Env[i] = name + "=" + masked
			}
		}
	}
	return values
}

// withMaskedVariables turns the names that maskCredentials has inserted into required variables.
func withMaskedVariables(file string, values map[string]string) string {
	return maskedName().ReplaceAllStringFunc(file, func(name string) string {
		if _, ok := values[name]; !ok {
			return name
		}
		return "${" + name + ":?}"
	})
}

// unmask looks up the masked values of a draft. A value that no service has any more keeps its field in the form.
func (s *console) unmask(d *draft, r *http.Request) error {
	if !maskedName().MatchString(d.Text) {
		return nil
	}
	v, err := s.visit(r)
	if err != nil {
		return err
	}
	defer v.conn.Close()
	services, err := v.conn.ServiceList(v.Context(), swarm.ServiceListOptions{})
	if err != nil {
		return err
	}
	values := maskCredentials(services)
	d.unmasked = map[string]string{}
	for _, variable := range d.Variables {
		if value, ok := values[variable.Name]; ok {
			d.unmasked[variable.Name] = value
		}
	}
	d.Variables = slices.DeleteFunc(d.Variables, func(v draftVariable) bool { return d.unmasked[v.Name] != "" })
	return nil
}
