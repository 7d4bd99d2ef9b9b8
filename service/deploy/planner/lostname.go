package planner

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// askAboutLostNames adds the questions about the DNS names that a takeover removes. A client that is not updated stays
// healthy unless its health check uses the name, so the deployment could not notice the outage later.
func (p *planner) askAboutLostNames(t *Takeover) {
	if p.result.Release != 0 {
		return // A rollback restores the clients, too.
	}
	var staying []swarm.ServiceSpec
	for _, s := range p.stack.Services {
		staying = append(staying, s.Spec)
	}
	for _, name := range p.stack.Unselected {
		if s, exists := p.had[name]; exists {
			staying = append(staying, s.Spec)
		}
	}
	p.result.addQuestions(lostNameQuestions(t.Old.Spec, t.Replacement().Name, staying)...)
}

// lostNameQuestions returns a question for each DNS name of a replaced service that other services still mention.
func lostNameQuestions(old swarm.ServiceSpec, replacement string, staying []swarm.ServiceSpec) (questions []api.Question) {
	for _, name := range dnsNames(old) {
		if slices.ContainsFunc(staying, func(s swarm.ServiceSpec) bool { return slices.Contains(dnsNames(s), name) }) {
			continue
		}
		var clients []string
		for _, s := range staying {
			if s.Name != replacement && mentionsHostname(s, name) {
				clients = append(clients, s.Name)
			}
		}
		if len(clients) > 0 {
			text := fmt.Sprintf("the hostname %s would stop working when %s replaces %s, but the environment or command of %s still has it: "+
				"deploy its clients with the new hostname, or give %[2]s the network alias %[1]s",
				name, replacement, old.Name, strings.Join(clients, ", "))
			questions = append(questions, api.Question{Kind: api.QuestionLostName, Subject: name, Text: text})
		}
	}
	return questions
}

func dnsNames(spec swarm.ServiceSpec) []string {
	names := []string{spec.Name}
	for _, n := range spec.TaskTemplate.Networks {
		names = append(names, n.Aliases...)
	}
	return names
}

// mentionsHostname reports whether a name could be a hostname in a service's variables or command. It ignores the name
// inside a path, and as the scheme of a URL.
func mentionsHostname(spec swarm.ServiceSpec, name string) bool {
	hostname := regexp.MustCompile(`(^|//|[@=,;(\s'"])` + regexp.QuoteMeta(name) + `($|:\d|[/?,;)\s'"])`)
	c := spec.TaskTemplate.ContainerSpec
	return c != nil && slices.ContainsFunc(slices.Concat(c.Env, c.Command, c.Args), hostname.MatchString)
}
