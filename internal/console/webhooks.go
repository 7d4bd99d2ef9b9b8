package console

import (
	"cmp"
	"context"
	"html/template"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func webhookArea() area {
	return area{
		pages:     map[string]page{"/webhooks": {template: "webhooks", title: "Webhooks", load: webhookList}},
		functions: template.FuncMap{"webhookURL": webhookURL},
		actions: map[string]action{
			"create-webhook": {
				needs: "update service", label: "Create webhook", command: "hook create --{updates}", run: createWebhook,
				style: primary, showsResult: true,
			},
			"rotate-webhook": {
				needs: "update service", label: "Rotate", command: "hook rotate {name}", run: rotateWebhook, showsResult: true,
				title: "Rotate the secret of webhook {name}?",
				ask:   "The old secret stops working at once. The URL stays the same, and the webhook acts with your rights from now on.",
			},
			"remove-webhook": {
				needs: "remove service", label: "Remove", command: "hook rm {name}", run: removeWebhook, style: danger,
				title: "Remove the webhook {name}?", ask: "Calls of its URL no longer update anything.",
			},
		},
	}
}

// webhookPage is the data for the page that lists webhooks.
type webhookPage struct {
	excerpt[api.HookSummary]
	Stacks, Services []string // These are what a new webhook can update.
}

func webhookList(v *visit) (any, error) {
	rights, err := v.rights()
	if err != nil {
		return nil, err
	}
	all, err := v.cluster.Webhooks(v.Context())
	if err != nil {
		return nil, err
	}
	p := webhookPage{excerpt: search(v, all, func(h api.HookSummary) string { return h.Name + " " + h.Stack + " " + h.Service })}
	services, err := v.services(rights)
	for _, s := range services {
		p.Services = append(p.Services, s.Spec.Name)
		if stack := s.Spec.Labels[api.StackLabel]; stack != "" && !slices.Contains(p.Stacks, stack) {
			p.Stacks = append(p.Stacks, stack)
		}
	}
	return p, err
}

func webhookURL(h api.HookSummary) string {
	return "https://" + cmp.Or(h.Host, "MANAGER:PORT") + api.HookPath(h.ID)
}

// createWebhook reads the field "updates", which is stack=NAME or service=NAME.
func createWebhook(ctx context.Context, o *operation) error {
	spec := api.HookSpec{Name: o.field("name")}
	switch kind, name, _ := strings.Cut(o.field("updates"), "="); kind {
	case "stack":
		spec.Stack = name
	case "service":
		spec.Service = name
	}
	return o.showWebhook(o.Cluster.CreateWebhook(ctx, spec))
}

func rotateWebhook(ctx context.Context, o *operation) error {
	return o.showWebhook(o.Cluster.RotateWebhook(ctx, o.field("name")))
}

func (o *operation) showWebhook(h api.HookSummary, err error) error {
	if err != nil {
		return err
	}
	o.print("URL: " + webhookURL(h))
	if h.Host == "" {
		o.print(`Only managers with an open API port serve this URL. "shoal swarm update --ui DOMAIN" serves it on all nodes.`)
	}
	o.print("Use this value as the webhook secret in GitHub, GitLab or Gitea, or as a bearer token:")
	o.secret = h.Secret
	return nil
}

func removeWebhook(ctx context.Context, o *operation) error {
	return o.report(o.field("name"), o.Cluster.RemoveWebhook(ctx, o.field("name")))
}
