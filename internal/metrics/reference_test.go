package metrics

import (
	goflag "flag" // This package has a function named flag.
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/generated"
)

var update = goflag.Bool("update", false, "write docs/reference/metrics.md")

// sections maps the word after "shoal_" in a metric's name to its section of the reference page.
var sections = map[string]string{
	"service": "cluster", "nodes": "cluster", "sessions": "cluster",
	"task": "tasks",
	"node": "nodes", "engine": "nodes", "images": "nodes", "build": "nodes", "session": "nodes",
	"port":   "ports",
	"http":   "http",
	"volume": "volumes",
	"backup": "volumes",
	"path":   "paths",
	"raft":   "managers", "scheduler": "managers", "leader": "managers",
}

// TestReference generates the tables of metrics from a scrape, and compares them with the page.
func TestReference(t *testing.T) {
	families, err := New("v1", all).registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{}
	for _, f := range families {
		words := strings.Split(f.GetName(), "_")
		if words[0] != "shoal" {
			continue
		}
		section, ok := sections[words[1]]
		if !ok {
			t.Fatalf("%s needs an entry in sections", f.GetName())
		}
		var labels []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, "`"+l.GetName()+"`")
		}
		kind := strings.ToLower(f.GetType().String())
		rows[section] += generated.Row("`"+f.GetName()+"`", kind, strings.Join(labels, ", "), generated.Text(f.GetHelp()))
	}
	for name, text := range rows {
		section := generated.Section{File: "../../docs/reference/metrics.md", Name: name, Package: "./internal/metrics"}
		section.Check(t, generated.Header("metric", "type", "labels", "description")+text, *update)
	}
}

// TestAllMetricsAreScraped requires that the facts of these tests produce every metric in the source code.
// Otherwise, a new metric could be missing from the reference page.
func TestAllMetricsAreScraped(t *testing.T) {
	text, _ := scrape(t, all, "")
	metricName := regexp.MustCompile(`"(shoal_\w+)"`)
	files, _ := filepath.Glob("*.go") // Only a malformed pattern is an error.
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range metricName.FindAllStringSubmatch(string(source), -1) {
			if !strings.Contains(text, "# HELP "+name[1]+" ") {
				t.Errorf("the function all has no facts that produce %s", name[1])
			}
		}
	}
}
