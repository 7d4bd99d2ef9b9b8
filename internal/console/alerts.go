package console

import (
	"context"
	"html/template"
	"net/url"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// alertsEvery is how often an open page has the leader check the whole cluster.
const alertsEvery = 5 * time.Second

func alertArea() area {
	return area{
		pages:     map[string]page{"/alerts": {template: "alerts", title: "Alerts", load: alertList}},
		functions: template.FuncMap{"alertLink": alertLink, "alertDuration": alertDuration},
		actions: map[string]action{
			"add-receiver":  {needs: needsAdmin, label: "Add receiver", command: "notify add {type} URL", run: addReceiver, style: primary},
			"test-receiver": {needs: needsAdmin, label: "Test", command: "notify test {name}", run: sendTestAlert},
			"rotate-receiver": {
				needs: needsAdmin, label: "Rotate", command: "notify rotate {name} URL", run: rotateReceiver,
				title: "Rotate the credentials of {name}?",
				ask:   "The new credentials are stored once they have passed a test message. An empty field keeps its value.",
				plan:  asksFor(input{Name: "url", Label: "New URL"}, input{Name: "secret", Label: "New secret", Type: "password"}),
			},
			"remove-receiver": {
				needs: needsAdmin, label: "Remove", command: "notify rm {name}", run: removeReceiver, style: danger,
				title: "Remove the receiver {name}?",
				ask:   "It gets no more alerts. Its waiting messages are discarded, and so are past alerts that no other receiver got.",
			},
		},
	}
}

// alertPage is the data for the page with alerts and their receivers.
type alertPage struct {
	api.AlertList
	Shown     excerpt[api.Alert] // Shown is the part of the firing alerts that the page lists.
	Error     string             // Error says why the alerts are unknown.
	Receivers []api.ReceiverSummary
}

// HasLimitedReceiver reports whether a receiver gets only some alerts.
func (p alertPage) HasLimitedReceiver() bool {
	return slices.ContainsFunc(p.Receivers, api.ReceiverSummary.HasLimits)
}

func alertList(v *visit) (any, error) {
	receivers, err := v.cluster.AlertReceivers(v.Context())
	if err != nil {
		return nil, err
	}
	p := alertPage{Receivers: receivers}
	p.AlertList, err = cachedForVisit(v, "alerts", alertsEvery, func() (api.AlertList, error) { return v.cluster.Alerts(v.Context()) })
	if err != nil {
		p.Error = plain(err)
	}
	p.Shown = search(v, p.Firing, func(a api.Alert) string { return a.Kind + " " + a.Summary })
	return p, nil
}

// alertLink returns the page of the object that an alert is about, or "" if there is no such page.
func alertLink(a api.Alert) string {
	name := url.PathEscape(a.Name)
	switch a.Kind {
	case "crash-loop", "waiting", "update", "follow", "job", "memory":
		return "services/" + name
	case "commit", "repository":
		return "stacks/" + name
	case "node", "flapping", "clone", "disk", "node-memory":
		return "nodes/" + name
	case "backup", "backup-incomplete", "backup-prune", "backup-shrunk", "copy", "volume", "failover":
		return "volumes/" + name
	case "route", "certificate":
		return "routes"
	}
	return ""
}

func alertDuration(r api.AlertRecord) string { return r.Until.Sub(r.Since).Round(time.Second).String() }

func addReceiver(ctx context.Context, o *operation) error {
	spec := api.ReceiverSpec{Name: o.field("name"), Type: api.ReceiverType(o.field("type")), URL: secret.New(o.field("url"))}
	// The form hides the fields that a type does not have, but they keep what the user has typed for another type.
	switch spec.Type {
	case api.ReceiverEmail:
		spec.To, spec.From = o.listField("to"), o.field("from")
	case api.ReceiverMatrix:
		spec.To = o.listField("to")
	case api.ReceiverHeartbeat:
		every, err := o.durationField("every")
		if err != nil {
			return err
		}
		spec.Every = every
	}
	if spec.Type != api.ReceiverHeartbeat {
		spec.Stacks, spec.Kinds = o.listField("stacks"), o.listField("kinds")
	}
	spec.Title = o.field("title")
	spec.Secret = secret.New(o.form.Get("secret"))
	added, err := manage.AddReceiver(ctx, o.Cluster, api.ReceiverRequest{ReceiverSpec: spec, NoTest: o.form.Has("no-test")})
	return o.report("Receiver "+added.Name+" was added.", err)
}

func sendTestAlert(ctx context.Context, o *operation) error {
	return o.report("The test message was accepted.", o.Cluster.TestAlertReceiver(ctx, o.field("name")))
}

func rotateReceiver(ctx context.Context, o *operation) error {
	change := api.ReceiverRotation{URL: secret.New(o.field("url")), Secret: secret.New(o.form.Get("secret"))}
	return o.report(o.field("name"), o.Cluster.RotateAlertReceiver(ctx, o.field("name"), change))
}

func removeReceiver(ctx context.Context, o *operation) error {
	return o.report(o.field("name"), o.Cluster.RemoveAlertReceiver(ctx, o.field("name")))
}
