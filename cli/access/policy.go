package access

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
	"github.com/shoal-cluster/shoal/service/policy/report"
)

// PolicyCommands returns the subcommands of "shoal policy".
func PolicyCommands() []command.Spec {
	list := flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag(), flags.Bool("quiet", "q", "Only display names")}
	return []command.Spec{
		{
			Name:     "set",
			Args:     "NAME",
			Usage:    "Create or replace a policy. Its rules apply to the services in its scope",
			Flags:    policyFlags(),
			Arity:    command.One,
			Flagged:  true,
			Run:      runPolicySet,
			Examples: policySetExamples,
		},
		{Name: "ls", Aliases: []string{"list"}, Usage: "List policies", Flags: list, Arity: command.None, Run: runPolicyList, Examples: policyListExamples},
		{
			Name: "inspect", Args: "POLICY [POLICY...]", Usage: "Display detailed information on one or more policies",
			Flags: flags.Set{flags.Text("format", "f", format.InspectUsage)}, Arity: command.AtLeastOne, Run: runPolicyInspect,
			Examples: policyInspectExamples,
		},
		{
			Name: "rm", Aliases: []string{"remove"}, Args: "POLICY [POLICY...]", Usage: "Remove one or more policies",
			Arity: command.AtLeastOne, Run: runPolicyRemove,
			Examples: policyRemoveExamples,
		},
		{
			Name: "test", Args: "[POLICY]", Usage: "Check the existing services against the policies and list violations, without changing anything",
			Flags: flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag()}, Arity: command.Arity{Min: 0, Max: 1}, Run: runPolicyTest,
			Examples: policyTestExamples,
		},
		{
			Name: "report", Args: "IMAGE FILE|-", Usage: "Upload a Trivy or Clair vulnerability report (JSON) for an image",
			Arity: command.Two, Run: runPolicyReport,
			Examples: policyReportExamples,
		},
	}
}

func policyFlags() flags.Set {
	return flags.Set{
		flags.Text("mode", "", `"enforce" rejects services that break a rule, "warn" only shows a warning`).WithDefault(`"enforce"`),
		flags.List("stack", "", "Scope: apply the policy only to services of this stack"),
		flags.List("image", "", "Scope: apply the policy only to services with these images, such as ghcr.io/acme/*"),
		flags.List("registry", "", "Rule: allow only images from this registry or repository, such as ghcr.io/acme/*"),
		flags.List("signed-by", "", "Rule: images must have a signature that matches this public key file, such as cosign.pub; "+
			"with several keys, any one is enough"),
		flags.Text("certificate-identity", "", "Rule: images must be signed with a Sigstore certificate issued to this identity"),
		flags.Text("certificate-identity-regexp", "", "Rule: like --certificate-identity, but accept any identity that fully "+
			"matches this regular expression"),
		flags.Text("certificate-oidc-issuer", "", "OpenID Connect issuer that must have authenticated the signer's identity"),
		flags.Text("trusted-root", "", "Path to the trusted_root.json file of the Sigstore instance; no public service is contacted"),
		flags.Text("max-severity", "", "Rule: highest vulnerability severity allowed in an image's scan report: "+
			"none, unknown, negligible, low, medium, high or critical"),
		flags.List("ignore", "", "Vulnerability to ignore for --max-severity, such as CVE-2024-3094"),
		flags.Text("scanner", "", "URL to fetch vulnerability reports from; without it, upload reports with \"shoal policy report\""),
		flags.Bool("scan-builds", "", "Send the images that the cluster builds to the --scanner, instead of refusing them"),
		flags.List("require", "", "Rule: an expression about the service must be true, such as 'spec.TaskTemplate.Resources.Limits != nil'"),
		flags.List("message", "", "Message to show when a --require expression is false; messages are matched to expressions in order"),
	}
}

func runPolicySet(ctx context.Context, cli *command.CLI, in command.Input) error {
	p := api.PolicySpec{
		Mode: api.PolicyMode(cmp.Or(in.Text("mode"), string(api.PolicyEnforce))), Stacks: in.List("stack"), Images: in.List("image"),
		Registries: in.List("registry"), MaxSeverity: api.Severity(in.Text("max-severity")), Ignore: in.List("ignore"), Scanner: in.Text("scanner"),
		ScanBuilds: in.Bool("scan-builds"),
		Signers: api.Signers{
			Identity: in.Text("certificate-identity"), IdentityRegexp: in.Text("certificate-identity-regexp"), Issuer: in.Text("certificate-oidc-issuer"),
		},
	}
	for _, file := range in.List("signed-by") {
		key, err := command.ReadText(file)
		if err != nil {
			return fmt.Errorf("--signed-by: %w", err)
		}
		p.Signers.Keys = append(p.Signers.Keys, string(key))
	}
	if file := in.Text("trusted-root"); file != "" {
		root, err := command.ReadText(file)
		if err != nil {
			return fmt.Errorf("--trusted-root: %w", err)
		}
		p.Signers.TrustedRoot = string(root)
	}
	messages := in.List("message")
	if len(messages) > len(in.List("require")) {
		return errors.New("--message: there are more messages than --require expressions")
	}
	for i, text := range in.List("require") {
		r := api.Requirement{Expr: text}
		if i < len(messages) {
			r.Message = messages[i]
		}
		p.Require = append(p.Require, r)
	}
	name := in.Args[0]
	if err := cli.Cluster().SetPolicy(ctx, endpoint.NamedPolicy{Name: name, Spec: p}); err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, name)
	return nil
}

func runPolicyList(ctx context.Context, cli *command.CLI, in command.Input) error {
	found, err := cli.Cluster().Policies(ctx)
	if err != nil {
		return err
	}
	t := policyTable(found)
	return cli.PrintTable(t, command.ListFormat(in, "{{.Name}}"))
}

func policyTable(found []api.PolicySummary) format.Table {
	t := format.Table{
		Headers: map[string]string{"Name": "NAME", "Mode": "MODE", "Scope": "SCOPE", "Rules": "RULES"},
		Default: "{{.Name}}\t{{.Mode}}\t{{.Scope}}\t{{.Rules}}",
		Wrapped: "Rules",
	}
	for _, p := range found {
		t.Rows = append(t.Rows, format.Row{"Name": p.Name, "Mode": string(p.Spec.Mode), "Scope": policyScope(p.Spec), "Rules": policyRules(p.Spec)})
	}
	return t
}

func policyScope(p api.PolicySpec) string {
	var parts []string
	if len(p.Stacks) > 0 {
		parts = append(parts, "stack "+strings.Join(p.Stacks, ", "))
	}
	if len(p.Images) > 0 {
		parts = append(parts, "image "+strings.Join(p.Images, ", "))
	}
	return cmp.Or(strings.Join(parts, "; "), "everything")
}

func policyRules(p api.PolicySpec) string {
	var parts []string
	if len(p.Registries) > 0 {
		parts = append(parts, "from "+strings.Join(p.Registries, ", "))
	}
	if n := len(p.Signers.Keys); n > 0 {
		parts = append(parts, fmt.Sprintf("signed by %d %s", n, format.Plural(n, "key")))
	}
	if who := cmp.Or(p.Signers.Identity, p.Signers.IdentityRegexp); who != "" {
		parts = append(parts, "signed by "+who)
	}
	if p.MaxSeverity != "" {
		parts = append(parts, "nothing worse than "+string(p.MaxSeverity))
	}
	for _, r := range p.Require {
		parts = append(parts, r.Expr)
	}
	return strings.Join(parts, "; ")
}

func runPolicyInspect(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.Inspect(in, command.Finder(ctx, cli, endpoint.Policy, endpoint.None{}), nil)
}

func runPolicyRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.RemoveEach(ctx, in.Args, cli.Cluster().RemovePolicy)
}

// runPolicyTest lists policy violations. It fails if the current policies would reject an existing service.
func runPolicyTest(ctx context.Context, cli *command.CLI, in command.Input) error {
	var which endpoint.TestPoliciesParams
	if len(in.Args) > 0 {
		which.Policy = in.Args[0]
	}
	found, err := cli.Cluster().TestPolicies(ctx, which)
	if err != nil {
		return err
	}
	if len(found) == 0 && !in.Changed("format") {
		fmt.Fprintln(cli.Out, "All services meet the policies that cover them.")
		return nil
	}
	if err := cli.PrintTable(problemTable(found), in.Text("format")); err != nil {
		return err
	}
	for _, p := range found {
		if p.Refused {
			return command.ExitError{Code: command.ExitFailed, Msg: ""}
		}
	}
	return nil
}

func problemTable(found []api.PolicyProblem) format.Table {
	t := format.Table{
		Headers: map[string]string{"Service": "SERVICE", "Image": "IMAGE", "Policy": "POLICY", "Rule": "RULE", "Verdict": "VERDICT", "Problem": "PROBLEM"},
		Default: "{{.Service}}\t{{.Policy}}\t{{.Rule}}\t{{.Verdict}}\t{{.Problem}}",
		Wrapped: "Problem",
	}
	for _, p := range found {
		verdict := "warning"
		if p.Refused {
			verdict = "refused"
		}
		t.Rows = append(t.Rows, format.Row{"Service": p.Service, "Image": p.Image, "Policy": p.Policy, "Rule": p.Rule, "Verdict": verdict, "Problem": p.Problem})
	}
	return t
}

// maxReport is the size limit for a vulnerability report. It is larger than any report that a scanner writes.
const maxReport = 256 << 20

// runPolicyReport uploads only the findings of a vulnerability report, because a whole report can exceed the
// API's size limit.
func runPolicyReport(ctx context.Context, cli *command.CLI, in command.Input) error {
	image := in.Args[0]
	text, err := cli.ReadUpTo(in.Args[1], maxReport)
	if err != nil {
		return fmt.Errorf("read the report: %w", err)
	}
	if text, err = userfile.Text(in.Args[1], text); err != nil {
		return err
	}
	r, err := report.Read(text)
	if err != nil {
		return fmt.Errorf("%s: %w", in.Args[1], err)
	}
	if r.Findings == nil {
		r.Findings = []api.Finding{} // The report format requires the Findings field, even if the list is empty.
	}
	raw, err := json.Marshal(struct {
		api.ScanReport
		Findings []api.Finding
	}{*r, r.Findings})
	if err != nil {
		return err
	}
	answer, err := cli.Cluster().AddScanReport(ctx, endpoint.ScanReportParams{Image: image}, raw)
	if err != nil {
		return err
	}
	fmt.Fprintf(cli.Out, "%s: %d %s\n", answer.Digest, len(r.Findings)+r.More, format.Plural(len(r.Findings)+r.More, "finding"))
	return nil
}
