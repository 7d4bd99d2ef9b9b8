package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	neturl "net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// TestClients runs two unmodified clients of Docker's Swarm API, as packaged by Debian. Prometheus must
// discover its scrape targets, including with the configuration in packaging/monitoring, and Ansible's
// modules must converge.
func TestClients(t *testing.T) {
	testenv.Need(t, testenv.Request, testenv.Root, testenv.Programs("apt-get"))
	t.Parallel()
	debian, err := testbed.MakeClients(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	h, _ := node(t, testbed.WithFlags("--metrics-addr", "0.0.0.0"))
	if err := debian.MoveTo(t.Context(), h); err != nil {
		t.Fatal(err)
	}
	t.Run("prometheus", func(t *testing.T) { prometheus(t, h, debian) })
	t.Run("ansible", func(t *testing.T) { ansible(t, h, debian) })
}

const prometheusConfig = `
global: {scrape_interval: 1s}
scrape_configs:
  - job_name: tasks
    dockerswarm_sd_configs: [{host: "unix:///run/shoal.sock", role: tasks, refresh_interval: 1s}]
    relabel_configs:
      - {source_labels: [__meta_dockerswarm_service_label_prometheus_job], regex: .+, action: keep}
      - {source_labels: [__meta_dockerswarm_task_desired_state], regex: running, action: keep}
      - {source_labels: [__meta_dockerswarm_network_name], regex: app, action: keep}
  - job_name: services
    dockerswarm_sd_configs: [{host: "unix:///run/shoal.sock", role: services, refresh_interval: 1s}]
  - job_name: nodes
    dockerswarm_sd_configs: [{host: "unix:///run/shoal.sock", role: nodes, refresh_interval: 1s}]
`

func prometheus(t *testing.T, h *testbed.Host, debian testbed.Debian) {
	testbed.Must(t, h.Shoal("network", "create", "-d", "overlay", "app"))
	create(t, h, "--name", "web", "--replicas", "2", "--network", "app", "--label", "prometheus-job=web", "--label", "shoal.http=web.test", "--publish", "8080:80", testbed.WebV1)
	create(t, h, "--name", "other", "--network", "app", testbed.WebV1)
	ours, err := os.ReadFile("../../../packaging/monitoring/prometheus.yml")
	if err != nil {
		t.Fatal(err)
	}
	_, job, _ := strings.Cut(string(ours), "scrape_configs:\n")
	config := prometheusConfig + strings.NewReplacer("15s", "1s", "shoal-node", "127.0.0.1").Replace(job)
	if err := os.WriteFile(filepath.Join(filepath.Dir(h.Socket()), "prometheus.yml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan testbed.Result, 1)
	go func() {
		ended <- h.Run(ctx, debian.Command("prometheus", "--config.file=/run/prometheus.yml", "--storage.tsdb.path=/run/prometheus", "--web.listen-address=127.0.0.1:9090")...)
	}()
	defer func() { stop(); <-ended }()
	testbed.Eventually(t, patience, func() error {
		select {
		case r := <-ended:
			ended <- r
			t.Fatalf("prometheus ended: %s", r.Stderr)
		default:
		}
		resp, err := h.HTTP().Get("http://127.0.0.1:9090/api/v1/targets?state=active")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		var found struct {
			Data struct {
				ActiveTargets []struct {
					DiscoveredLabels map[string]string
					ScrapePool       string
				}
			}
		}
		if err := json.NewDecoder(resp.Body).Decode(&found); err != nil {
			return err
		}
		names := map[string][]string{}
		for _, target := range found.Data.ActiveTargets {
			l := target.DiscoveredLabels
			name := l["__meta_dockerswarm_service_name"] + l["__meta_dockerswarm_task_slot"]
			if target.ScrapePool == "shoal" {
				name = l["instance"]
			}
			if target.ScrapePool == "nodes" {
				name = l["__meta_dockerswarm_node_hostname"] + " " + l["__meta_dockerswarm_node_manager_leader"]
			}
			if !slices.Contains(names[target.ScrapePool], name) {
				names[target.ScrapePool] = append(names[target.ScrapePool], name)
			}
		}
		for _, list := range names {
			slices.Sort(list)
		}
		if got, want := fmt.Sprint(names), "map[nodes:[h1 true] services:[other web] shoal:[h1 web.1 web.2] tasks:[web1 web2]]"; got != want {
			return fmt.Errorf("prometheus finds %s, want %s", got, want)
		}
		return nil
	})
	figures(t, h)
	testbed.Must(t, h.Shoal("service", "rm", "web", "other"))
}

// figures checks the results of Prometheus queries for shoal's metrics. Prometheus keeps connections open to
// the tasks that it scrapes. "shoal top" uses the same data source as the metrics.
func figures(t *testing.T, h *testbed.Host) {
	contains(t, testbed.Must(t, h.Shoal("top", "--no-stream", "--sort", "name", "web", "--format", "{{.Name}} {{.Node}} {{.State}} {{.Restarts}}")),
		"web.1 h1 running 0\nweb.2 h1 running 0\n")
	const requests = 20
	for range requests {
		if _, err := h.Get("http://127.0.0.1:8080/"); err != nil {
			t.Fatal(err)
		}
	}
	for query, want := range map[string]string{
		`up{job="shoal"}`:                                                  "1",
		`sum(shoal_service_tasks_running)`:                                 "3",
		`count(shoal_task_cpu_seconds_total{service="web"} > 0)`:           "2",
		`count(shoal_task_memory_working_set_bytes > 100000)`:              "3",
		`count(shoal_task_network_receive_bytes_total{service="web"} > 0)`: "2",
		`count(shoal_task_connections{service="web"} > 0)`:                 "2",
		`count(shoal_task_connections_accepted_total{service="web"} > 0)`:  "2",
		`sum(shoal_port_connections{port="8080"}) + sum(shoal_engine_up)`:  "1",
		`shoal_port_connections_opened_total{port="8080"}`:                 strconv.Itoa(requests),
		`shoal_port_connections_refused_total{port="8080"}`:                "0",
		`count(shoal_port_receive_bytes_total{service="web"} > 1000)`:      "1",
		`count(shoal_port_transmit_bytes_total{service="web"} > 1000)`:     "1",
	} {
		testbed.Eventually(t, patience, func() error {
			if r, err := promQL(h, query); err != nil || len(r) != 1 || r[0] != want {
				return fmt.Errorf("%s is %v, want %s (%v)", query, r, want, err)
			}
			return nil
		})
	}
	dashboard(t, h)
}

// dashboard sends Prometheus each query of the Grafana dashboard, as Grafana would.
func dashboard(t *testing.T, h *testbed.Host) {
	raw, err := os.ReadFile("../../../packaging/monitoring/dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(raw, &board); err != nil {
		t.Fatal(err)
	}
	for _, p := range board.Panels {
		for _, target := range p.Targets {
			query := strings.NewReplacer("$service", ".*", "$__rate_interval", "10s").Replace(target.Expr)
			// Queries that list problems return nothing in a healthy cluster, so remove their "> 0" filter.
			query = strings.TrimSuffix(query, " > 0")
			testbed.Eventually(t, patience, func() error {
				if r, err := promQL(h, query); err != nil || len(r) == 0 {
					return fmt.Errorf("panel %q: %s gives %v (%v)", p.Title, query, r, err)
				}
				return nil
			})
		}
	}
}

// promQL returns the current values of a Prometheus query.
func promQL(h *testbed.Host, query string) (values []string, err error) {
	resp, err := h.HTTP().Get("http://127.0.0.1:9090/api/v1/query?" + neturl.Values{"query": {query}}.Encode())
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var answer struct {
		Error string
		Data  struct{ Result []struct{ Value [2]any } }
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return nil, err
	}
	if answer.Error != "" {
		return nil, errors.New(answer.Error)
	}
	for _, r := range answer.Data.Result {
		values = append(values, fmt.Sprint(r.Value[1]))
	}
	return values, nil
}

func ansible(t *testing.T, h *testbed.Host, debian testbed.Debian) {
	service := "docker_swarm_service: name=ans resolve_image=no image=" + testbed.WebV1 + ` args='{{["sleep","1000"]}}'`
	create(t, h, "--detach", "--name", "unwanted", "--replicas", "0", testbed.WebV1)
	results := playbook(t, h, debian,
		"docker_swarm_info: nodes=yes",
		service+" replicas=2",
		service+" replicas=2",
		service+" replicas=1",
		"docker_swarm_service_info: name=ans",
		"docker_swarm_service: name=unwanted state=absent",
	)
	contains(t, results[0], `"Hostname": "h1"`, `"docker_swarm_manager": true`)
	contains(t, results[1], `"changed": true`)
	contains(t, results[2], `"changed": false`)
	contains(t, results[3], `"changed": true`)
	contains(t, results[4], `"exists": true`, `"Replicas": 1`)
	testbed.Eventually(t, patience, running(t, h, "ans", 1))
	contains(t, results[5], `"changed": true`)
}

// playbook runs modules of Ansible's Docker collection, and returns the result of each as JSON. One playbook is
// much faster than one command for each module, because Ansible takes seconds to start.
func playbook(t *testing.T, h *testbed.Host, debian testbed.Debian, modules ...string) (results []string) {
	t.Helper()
	text := "- hosts: localhost\n  gather_facts: false\n  tasks:\n"
	for _, module := range modules {
		text += "    - community.docker." + module + " docker_host=unix:///run/shoal.sock\n"
	}
	if err := os.WriteFile(filepath.Join(filepath.Dir(h.Socket()), "playbook.yml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*patience)
	defer cancel()
	env := []string{"env", "HOME=/run/ansible", "LC_ALL=C.UTF-8", "ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3", "ANSIBLE_PIPELINING=true"}
	output := testbed.Must(t, h.Run(ctx, append(env, debian.Command("ansible-playbook", "--verbose", "/run/playbook.yml")...)...))
	for _, line := range lines(output) {
		if _, result, ok := strings.Cut(line, "[localhost] => "); ok {
			results = append(results, result)
		}
	}
	if len(results) != len(modules) {
		t.Fatalf("%d results for %d modules:\n%s", len(results), len(modules), output)
	}
	return results
}
