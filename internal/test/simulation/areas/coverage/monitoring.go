package coverage

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

func monitoringActions() []action {
	return []action{
		{"try-overview", 2, nil, tryOverview},
		{"try-metrics", 2, nil, tryMetrics},
		{"try-doctor", 1, nil, tryDoctor},
		{"try-events", 1, nil, tryEvents},
		{"try-alerts", 1, oneOf("crash", "false", "false", "true"), tryAlerts},
		{"try-audit", 2, nil, tryAudit},
		{"try-log-only-role", 1, nil, tryLogOnlyRole},
	}
}

// tryOverview reads what the console, "shoal top" and "shoal df" show about a service and the nodes.
func tryOverview(t *trial, _ story.Args) {
	c := t.startService("", t.Image("web:1"))
	filter, nodes := endpoint.ServiceFilter{Service: t.name}, t.State().Nodes.Len()
	overview := call(t, func(ctx context.Context, c *client.Client) (api.Overview, error) {
		return c.Overview(ctx, endpoint.ServiceFilter{})
	})
	isRunning := func(s api.ServiceOverview) bool { return s.Name == t.name && s.Running == 1 && s.Desired == 1 }
	t.expect(slices.ContainsFunc(overview.Services, isRunning), "the overview does not show that %s runs: %+v", t.name, overview.Services)
	t.expect(len(overview.Nodes) == nodes, "the overview has %d of %d nodes", len(overview.Nodes), nodes)

	usage := call(t, func(ctx context.Context, c *client.Client) (api.ClusterUsage, error) { return c.Usage(ctx, filter) })
	isTask := func(task api.TaskFigures) bool { return task.ID == c.Labels[play.TaskLabel] }
	t.expect(slices.ContainsFunc(usage.Tasks, isTask), "the usage of %s does not have its task: %+v", t.name, usage.Tasks)
	history := call(t, func(ctx context.Context, c *client.Client) (api.UsageHistory, error) {
		return c.UsageHistory(ctx, endpoint.HistoryParams{Service: t.name})
	})
	t.expect(history.Step > 0 && len(history.Services) <= 1, "the usage history of %s is wrong: %+v", t.name, history)

	disks := t.run("df")
	for n := range t.State().Nodes.All() {
		t.expectText(`"shoal df"`, disks, n.Description.Hostname)
	}
	paths := call(t, func(ctx context.Context, c *client.Client) (api.ClusterPaths, error) {
		return c.Paths(ctx, endpoint.PathsParams{})
	})
	t.expect(len(paths.Nodes) == 0, "a cluster without WireGuard has the paths %+v", paths)
	rights := call(t, func(ctx context.Context, c *client.Client) (api.Rights, error) { return c.CallerRights(ctx) })
	t.expect(rights.All, "a caller on the socket has only the rights %+v", rights)
	t.expectText(`"shoal info"`, t.run("info --format {{.Swarm.Cluster.ID}}"), t.State().Cluster().ID)
}

// tryMetrics scrapes the leader, and adds its jobs to what the stories must reach.
func tryMetrics(t *trial, _ story.Args) {
	leader := t.Leader()
	metrics := call(t, func(ctx context.Context, _ *client.Client) (string, error) {
		return textOf(client.NewUnix(leader.Socket).Metrics(ctx))
	})
	jobs := regexp.MustCompile(`shoal_leader_job_failures_total\{name="(.+)"\}`).FindAllStringSubmatch(metrics, -1)
	t.expect(len(jobs) > 0, "the metrics of the leader %s list no jobs", leader.Name)
	for _, match := range jobs {
		t.Require(jobPrefix + match[1])
	}
	targets := call(t, func(ctx context.Context, c *client.Client) (string, error) { return textOf(c.ScrapeTargets(ctx)) })
	var groups []struct{ Targets []string }
	t.expect(json.Unmarshal([]byte(targets), &groups) == nil, "Prometheus cannot read the scrape targets %q", targets)
}

// tryDoctor requires advice for each problem. A simulated host always has some, because it has no kernel of its own.
func tryDoctor(t *trial, _ story.Args) {
	findings := call(t, func(ctx context.Context, c *client.Client) ([]endpoint.Finding, error) { return c.Diagnose(ctx) })
	t.expect(len(findings) > 0, "the doctor has checked nothing")
	for _, f := range findings {
		t.expect(f.Text != "" && (f.Level != endpoint.LevelFail || f.Todo != ""), "a finding of the doctor has no text or no advice: %+v", f)
	}
	forecasts := call(t, func(ctx context.Context, c *client.Client) ([]endpoint.Forecast, error) {
		return c.Forecasts(ctx, endpoint.ForecastParams{})
	})
	for _, f := range forecasts {
		t.expect(f.Node != "" && strings.Contains(f.Text, f.Node), "a forecast names no node: %+v", f)
	}
}

// tryEvents follows the events of a manager, as "docker events" does, while a config is created.
func tryEvents(t *trial, _ story.Args) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	response, err := t.Manager().Request(ctx, http.MethodGet, "/events")
	if err != nil {
		return
	}
	defer response.Body.Close()
	t.atEnd("config rm NAME")
	t.feed("config create NAME -", "data")
	found := false
	for lines := bufio.NewScanner(response.Body); !found && lines.Scan(); {
		found = strings.Contains(lines.Text(), `"Action":"create"`) && strings.Contains(lines.Text(), `"`+t.name+`"`)
	}
	t.expect(found, "the creation of config %s was no event", t.name)
}

// tryAlerts adds a receiver. With "crash", it also waits for the alert about a service that keeps failing.
func tryAlerts(t *trial, step story.Args) {
	t.atEnd("notify rm NAME")
	t.run("notify add webhook --name NAME " + t.receiver.URL(t.name))
	t.run("notify test NAME")
	t.expect(len(t.receiver.Received(t.name)) >= 2, "the receiver %s has not got its two test messages", t.name)
	t.expectListed("notify ls --quiet", true)
	t.run("notify rotate NAME " + t.receiver.URL(t.name))
	t.expect(len(t.receiver.Received(t.name)) >= 3, "the receiver %s was rotated without a test message", t.name)
	alerts := call(t, func(ctx context.Context, c *client.Client) (api.AlertList, error) { return c.Alerts(ctx) })
	t.expect(alerts.Recorded, "alerts are not recorded, although %s receives them", t.name)
	if !step.Bool("crash") {
		return
	}
	t.requireActiveNode()
	t.atEnd("service rm NAME")
	t.run("service create --detach --name NAME --restart-delay 1s " + t.Image("crash:1"))
	// A message lists at most six alerts, and only counts the others.
	t.expectSoon(90*time.Second, "the alert about "+t.name, func() bool {
		return t.hasReceived("service "+t.name+" ") || t.hasReceived("MoreFiring")
	})
}

// tryAudit forwards the audit log, and looks for a change and a refusal in it.
func tryAudit(t *trial, _ story.Args) {
	t.atEnd("swarm update --audit-to=")
	t.run("swarm update --audit-keep 30d --audit-size 8m --audit-to " + t.receiver.URL(t.name))
	t.atEnd("secret rm NAME")
	t.feed("secret create NAME -", "hidden-value")
	t.atEnd("token rm NAME")
	secret := strings.TrimSpace(t.run("token create --role view NAME"))
	t.expectRefusal("--token "+secret+" secret rm NAME", "may not")
	t.expectSoon(10*time.Second, "the forwarding of the audit log", func() bool { return t.hasReceived(`"Refused"`) && t.hasReceived(`"User":"`+t.name) })
	t.expectSoon(time.Minute, "the record of what was forwarded", func() bool { return t.State().AuditDeliveries.Len() > 0 })

	log := t.run("audit --tail 200")
	t.expectText("the audit log", log, "create secret "+t.name)
	t.expect(!strings.Contains(log, "hidden-value") && !t.hasReceived("hidden-value"), "the audit log has the data of a secret")
	t.expectText("the list of refusals", t.run("audit --refused --user NAME"), t.name)
	// No fault may break the chain of hashes.
	check := call(t, func(ctx context.Context, c *client.Client) (api.AuditCheck, error) { return c.CheckAuditLog(ctx) })
	if check.Broken != 0 {
		t.Violationf(checker, "entry %d of the audit log is broken: %s", check.Broken, check.Why)
	}
}

// tryLogOnlyRole requires that a role with "log-only" allows what its rules do not include, and that the audit log lists it.
func tryLogOnlyRole(t *trial, _ story.Args) {
	t.atEnd("role rm NAME")
	t.feed("role set NAME -", `{rules: [{verbs: [read], kinds: ["*"]}], log-only: true}`)
	t.atEnd("token rm NAME")
	secret := strings.TrimSpace(t.run("token create --role NAME NAME"))
	t.atEnd("config rm NAME")
	created := t.attempt("--token "+secret+" config create NAME -", "data")
	t.expect(created.OK(), "a role that only logs has refused a request: %s", created)
	t.expectSoon(5*time.Second, "the entry for what the role would refuse", func() bool {
		time.Sleep(time.Second)
		return strings.Contains(t.run("audit --refused --user NAME"), t.name) || t.gaveUp
	})
}
