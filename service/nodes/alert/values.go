package alert

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/cluster/store"
	composefile "github.com/shoal-cluster/shoal/service/compose"
)

// withoutValues removes the variables of a service's stack from alerts that quote the errors of its tasks. The node has
// removed the task's secrets and environment, but cannot tell which words of a command came from a variable.
func withoutValues(v *store.View, s *api.Service, all []condition) []condition {
	if len(all) == 0 {
		return nil
	}
	stack := s.Spec.Labels[api.StackLabel]
	var redactor redact.Redactor
	redactor.AddPublic(s.Spec.Name + " " + s.Spec.Labels[api.StackImageLabel])
	for _, variable := range v.VariablesOf(stack) {
		redactor.Add(variable.Value)
	}
	if stored, ok := v.StackSources.One(store.ByName, stack); ok {
		for _, variable := range stored.Sources.Variables {
			redactor.Add(variable.Value)
		}
		for _, value := range composefile.LocalValues(&stored.Sources) {
			redactor.Add(secret.New(value))
		}
	}
	for i := range all {
		all[i].Reason = redactor.Text(all[i].Reason)
	}
	return all
}
