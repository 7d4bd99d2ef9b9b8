package policy

import (
	"errors"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestMatch(t *testing.T) {
	for _, test := range []struct {
		pattern, image string
		want           bool
	}{
		{"ghcr.io/acme/*", "ghcr.io/acme/web:v1", true},
		{"ghcr.io/acme/*", "ghcr.io/acme/team/web", true},
		{"ghcr.io/acme", "ghcr.io/acme/web", true},
		{"ghcr.io/acme", "ghcr.io/acme-evil/web", false},
		{"ghcr.io", "ghcr.io/any/thing@sha256:" + strings.Repeat("0", 64), true},
		{"ghcr.io", "evil.io/ghcr.io/thing", false},
		{"*.example.com", "r.example.com/web", true},
		{"*.example.com", "evil.io/r.example.com", false},
		{"*", "nginx", true},
		{"nginx", "nginx:1.27", true},
		{"nginx", "nginx-evil", false},
		{"library/*", "redis", true},
		{"docker.io", "acme/web", true},
		{"index.docker.io", "acme/web", true},
		{"acme/*", "ghcr.io/acme/web", false},
		{"localhost:5000", "localhost:5000/web", true},
		{"localhost:5000", "localhost:5001/web", false},
	} {
		if got := Match(test.pattern, ImageName(test.image)); got != test.want {
			t.Errorf("%s, %s: got %v", test.pattern, test.image, got)
		}
	}
}

func TestConditions(t *testing.T) {
	limited := &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{User: "app", Mounts: []mount.Mount{{Type: mount.TypeBind}}, Env: []string{"A=1"}},
		Resources:     &swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: 1 << 20}},
	}}
	limited.Labels = map[string]string{"team": "web"}
	for _, test := range []struct {
		text        string
		has, hasNot bool
	}{
		{"spec.TaskTemplate.Resources.Limits != nil", true, false},
		{"spec.TaskTemplate.Resources.Limits.MemoryBytes <= 1048576", true, false},
		{"spec.TaskTemplate.ContainerSpec.User not in ['', 'root']", true, false},
		{`spec.Labels["team"] == "web" && stack == "shop"`, true, false},
		{`spec.Labels["team"] != ""`, true, false},
		{`spec.Labels.team != nil && spec.Labels.team != ""`, true, false},
		{`all(spec.TaskTemplate.ContainerSpec.Env, not (# startsWith "PASSWORD="))`, true, true},
		{"len(spec.TaskTemplate.ContainerSpec.Mounts) == 0", false, true},
		{"spec.TaskTemplate.ContainerSpec.Mounts == nil", false, true},
		{`len(groupBy(spec.TaskTemplate.ContainerSpec.Env, #)["A=1"]) == 1`, true, false},
		{`image startsWith "docker.io/library/"`, true, true},
		{"none(spec.TaskTemplate.ContainerSpec.Mounts, .Type == 'bind')", false, true},
		{"spec.TaskTemplate.RestartPolicy.Condition == 'any'", false, false},
	} {
		ok, err := meets(test.text, Subject{Spec: limited, Stack: api.Stack{Name: "shop"}, Image: "nginx:1"})
		if ok != test.has || err != nil {
			t.Errorf("%s: got %v, %v", test.text, ok, err)
		}
		if ok, err := meets(test.text, Subject{Spec: &swarm.ServiceSpec{}, Image: "nginx:1"}); ok != test.hasNot {
			t.Errorf("%s of an empty spec: got %v, %v", test.text, ok, err)
		}
	}
	if _, err := meets("all(1..1000, all(1..1000, true))", Subject{}); err == nil || !strings.Contains(err.Error(), "steps") {
		t.Errorf("a long loop: %v", err)
	}
}

func TestValidate(t *testing.T) {
	require := func(text string) api.PolicySpec {
		return api.PolicySpec{Mode: api.PolicyWarn, Require: []api.Requirement{{Expr: text}}}
	}
	for want, p := range map[string]api.PolicySpec{
		"--mode":           {Registries: []string{"ghcr.io"}},
		"has no rule":      {Mode: api.PolicyWarn, Images: []string{"ghcr.io"}},
		"must have no tag": {Mode: api.PolicyWarn, Registries: []string{"ghcr.io/web:v1"}},
		"the only wildcard allowed in an image pattern is *": {Mode: api.PolicyWarn, Registries: []string{"ghcr.io/w?b"}},
		"--ignore do nothing":                                {Mode: api.PolicyWarn, Registries: []string{"ghcr.io"}, Ignore: []string{"CVE-1"}},
		`severity "bad"`:                                     {Mode: api.PolicyWarn, MaxSeverity: "bad"},
		"must be a URL":                                      {Mode: api.PolicyWarn, MaxSeverity: "High", Scanner: "ftp://x"},
		"must be a PEM file":                                 {Mode: api.PolicyWarn, Signers: api.Signers{Keys: []string{"key"}}},
		"the file is a private key":                          {Mode: api.PolicyWarn, Signers: api.Signers{Keys: []string{"-----BEGIN ENCRYPTED SIGSTORE PRIVATE KEY-----"}}},
		"trusted root is missing":                            {Mode: api.PolicyWarn, Signers: api.Signers{Identity: "me", Issuer: "you"}},
		"line 1, column 6":                                   require("spec.Typo"),
		"line 2":                                             require("true &&\n1 +"),
		"must be true or false, but it is text":              require("spec.Name"),
		"must be 1 to 4096 bytes long":                       require(" "),
	} {
		if err := Validate("p", &p); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	good := require("true")
	if err := Validate("p", &good); err != nil {
		t.Error(err)
	}
	if err := Validate("a b", &good); err == nil {
		t.Error("a name with a space is valid")
	}
}

func TestCheckImage(t *testing.T) {
	keys := api.Signers{Keys: []string{"k"}}
	s := Subject{Image: "ghcr.io/acme/web:v1", NewImage: true}
	found := func(list ...api.Finding) Facts {
		return Facts{Reports: map[string]Report{"": {ScanReport: &api.ScanReport{Findings: list}}}}
	}
	high, fixed := api.Finding{ID: "CVE-1", Severity: api.SeverityHigh}, api.Finding{ID: "CVE-2", Severity: api.SeverityCritical, Package: "xz", Version: "1", Fixed: "2"}
	for name, test := range map[string]struct {
		spec  api.PolicySpec
		facts Facts
		want  string // expected problem, or "" if no problem is expected
	}{
		"signed":         {api.PolicySpec{Signers: keys}, Facts{Signed: map[string]error{SignersID(keys): nil}}, ""},
		"not signed":     {api.PolicySpec{Signers: keys}, Facts{Signed: map[string]error{SignersID(keys): errors.New("no signature")}}, "no signature"},
		"no digest":      {api.PolicySpec{Signers: keys}, Facts{NoDigest: errors.New("registry away")}, "cannot be checked: registry away"},
		"only high":      {api.PolicySpec{MaxSeverity: api.SeverityHigh}, found(high), ""},
		"critical":       {api.PolicySpec{MaxSeverity: api.SeverityHigh}, found(fixed, high), "CVE-2 is critical and is in package xz 1, fixed in 2: update"},
		"ignored":        {api.PolicySpec{MaxSeverity: api.SeverityHigh, Ignore: []string{"CVE-2"}}, found(fixed, high), ""},
		"several":        {api.PolicySpec{MaxSeverity: api.SeverityLow}, found(fixed, high), "2 findings are worse than low"},
		"no report":      {api.PolicySpec{MaxSeverity: api.SeverityCritical}, Facts{Reports: map[string]Report{"": {Err: errors.New("none was sent")}}}, "none was sent"},
		"more than kept": {api.PolicySpec{MaxSeverity: api.SeverityLow, Ignore: []string{"CVE-1"}}, Facts{Reports: map[string]Report{"": {ScanReport: &api.ScanReport{Findings: []api.Finding{high}, More: 3}}}}, "3 more findings"},
	} {
		got := CheckImage(&api.Policy{Name: "p", Spec: test.spec}, s, test.facts)
		if test.want == "" && len(got) > 0 || test.want != "" && (len(got) != 1 || !strings.Contains(got[0].Problem, test.want)) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
