package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/rules/isolation"
)

// This file is about preview environments that have a copy of their original stack's data.

// isolatePreview isolates the services of a preview environment that has, or is about to get, real data. What a user has
// allowed the preview before stays allowed.
func (d *deployment) isolatePreview(ctx context.Context, c *previewConverter, hasData bool) error {
	if !hasData {
		return nil
	}
	running, err := d.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: observe.StackFilter(d.stack.Name)})
	if err != nil {
		return err
	}
	c.keepImageVolumes(d.stack.Name, running)
	if c.withData {
		originals, err := d.docker.ServiceList(ctx, swarm.ServiceListOptions{Filters: observe.StackFilter(c.of)})
		if err != nil {
			return err
		}
		c.keepImageVolumes(c.of, originals)
	}
	allowed := slices.Clone(withoutPublic(c.allowed))
	for _, s := range running {
		earlier, _ := isolation.Allowed(s.Spec.Labels)
		allowed = append(allowed, earlier...)
	}
	isOwn := func(name string) bool {
		return slices.ContainsFunc(d.stack.Networks, func(n compose.Network) bool { return n.Name == name })
	}
	for i := range d.stack.Services {
		if _, err := isolation.Isolate(&d.stack.Services[i].Spec, allowed, isOwn); err != nil {
			return err
		}
	}
	c.describeIsolation(allowed)
	return nil
}

// describeIsolation replaces the notes about what an isolated preview does not have.
func (c *previewConverter) describeIsolation(allowed []api.Allowance) {
	var withheld, words []string
	withhold := func(a api.Allowance, what, outdated string) {
		if slices.Contains(allowed, a) {
			return
		}
		withheld, words = append(withheld, what), append(words, string(a))
		c.notes = slices.DeleteFunc(c.notes, func(note string) bool { return note == outdated })
	}
	withhold(api.AllowRoutes, "HTTP routes", "")
	withhold(api.AllowPorts, "published ports", "preview: "+fmt.Sprintf(chosenPorts, c.stack.Name))
	withhold(api.AllowOutbound, "outbound connections or external networks", "")
	if !slices.Contains(allowed, api.AllowRoutes) {
		c.hosts = nil
	}
	if len(withheld) > 0 {
		c.note("it has real data, so it gets no %s: use 'shoal port-forward', or allow some of that (%s) as in 'shoal stack allow %s %s'",
			strings.Join(withheld, ", "), strings.Join(words, ", "), c.stack.Name, words[0])
	}
}
