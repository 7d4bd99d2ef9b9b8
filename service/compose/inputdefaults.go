package compose

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// DefaultVariable is a value that the cluster offers, with the questions that its use raises.
type DefaultVariable struct {
	api.Variable
	Questions []api.Question
}

// adoptDefaults makes each default whose variable is not set count as a variable of the stack. The env files of a git
// commit are not the caller's, so the defaults override them as the variables of a stack do.
func (s *inputs) adoptDefaults(in Input) {
	fromCaller := s.local
	if in.Remote && len(in.Artifacts) == 0 {
		fromCaller = s.shell
	}
	s.defaults = map[string]DefaultVariable{}
	for _, v := range s.cluster.Defaults {
		if _, isSet := fromCaller[v.Name]; !isSet && !slices.Contains(s.cluster.Variables, v.Name) {
			s.defaults[v.Name] = v
			s.cluster.Variables = append(slices.Clip(s.cluster.Variables), v.Name)
		}
	}
}
