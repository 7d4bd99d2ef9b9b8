package network

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// DNSProviderCommands returns the subcommands of "shoal dns-provider".
func DNSProviderCommands() []command.Spec {
	set := flags.Set{
		flags.Text("server", "", "Primary DNS server that accepts updates, as HOST or HOST:PORT (rfc2136)"),
		flags.Text("command", "", "Absolute path of a program on all managers, as for lego's exec provider (exec)"),
		flags.Bool("raw", "", "Pass the arguments of lego's EXEC_MODE=RAW (exec)"),
		flags.Text("secret-file", "", `File with the TSIG key (rfc2136), or with NAME=VALUE lines for the program (exec); "-" for stdin`),
		flags.Bool("wildcard", "", "Use one certificate for all hosts directly below the domain, such as previews"),
		flags.List("resolver", "", "IP address of a resolver that sees the public DNS (default: the leader's resolvers)"),
		flags.Span("timeout", "How long a record may take to reach all name servers (default 10m)"),
		flags.Span("delay", "Additional wait before the certificate authority looks up a record"),
		flags.Bool("no-check", "", "Do not look up records, and wait only for --delay"),
		flags.Bool("no-test", "", "Store the provider without adding and removing a test record"),
	}
	list := flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag(), flags.Bool("quiet", "q", "Only display domains")}
	return []command.Spec{
		{
			Name: "set", Args: "DOMAIN delegation|rfc2136|exec", Arity: command.Two, Flags: set, Run: runSetDNSProvider,
			Usage:    "Set the provider of DNS challenges (DNS-01) for a domain and its subdomains",
			Examples: dnsProviderSetExamples,
		},
		{
			Name: "ls", Aliases: []string{"list"}, Arity: command.None, Flags: list, Run: runListDNSProviders,
			Usage:    "List DNS providers",
			Examples: dnsProviderListExamples,
		},
		{
			Name: "rm", Aliases: []string{"remove"}, Args: "DOMAIN [DOMAIN...]", Arity: command.AtLeastOne, Run: runRemoveDNSProviders,
			Usage:    "Remove one or more DNS providers and their credentials",
			Examples: dnsProviderRemoveExamples,
		},
	}
}

func runSetDNSProvider(ctx context.Context, cli *command.CLI, in command.Input) error {
	request := api.DNSProviderRequest{NoTest: in.Bool("no-test"), DNSProvider: api.DNSProvider{
		Domain:    in.Args[0],
		Method:    api.DNSMethod(strings.ToLower(in.Args[1])),
		Server:    in.Text("server"),
		Command:   in.Text("command"),
		Raw:       in.Bool("raw"),
		Wildcard:  in.Bool("wildcard"),
		Resolvers: in.List("resolver"),
		Timeout:   flags.Get[time.Duration](in.Set, "timeout"),
		Delay:     flags.Get[time.Duration](in.Set, "delay"),
		NoCheck:   in.Bool("no-check"),
	}}
	if path := in.Text("secret-file"); in.Changed("secret-file") {
		text, err := cli.ReadUpTo(path, bounded.MaxFile)
		if err == nil {
			text, err = userfile.Text(path, text)
		}
		if err != nil {
			return fmt.Errorf("--secret-file: %w", err)
		}
		if strings.TrimSpace(string(text)) == "" {
			return fmt.Errorf("--secret-file %s is empty", path)
		}
		request.Secret = secret.New(string(text))
	}
	if err := cli.Cluster().SetDNSProvider(ctx, request); err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, request.Domain)
	return nil
}

func runListDNSProviders(ctx context.Context, cli *command.CLI, in command.Input) error {
	all, err := cli.Cluster().DNSProviders(ctx)
	if err != nil {
		return err
	}
	t := format.Table{
		Headers: map[string]string{"Domain": "DOMAIN", "Method": "METHOD", "Target": "TARGET", "Options": "OPTIONS"},
		Default: "{{.Domain}}\t{{.Method}}\t{{.Target}}\t{{.Options}}",
		Wrapped: "Options",
	}
	for _, p := range all {
		t.Rows = append(t.Rows, format.Row{
			"Domain": p.Domain, "Method": string(p.Method), "Target": cmp.Or(p.Server, p.Command), "Options": providerOptions(p),
			"Raw": format.Raw{
				"Wildcard":       p.Wildcard,
				"TimeoutSeconds": format.If(p.Timeout > 0, p.Timeout.Seconds()),
				"DelaySeconds":   p.Delay.Seconds(),
			},
		})
	}
	return cli.PrintTable(t, command.ListFormat(in, "{{.Domain}}"))
}

// providerOptions returns the optional flags with which a provider was set.
func providerOptions(p api.DNSProvider) string {
	var options []string
	add := func(isSet bool, option string) {
		if isSet {
			options = append(options, option)
		}
	}
	add(p.Wildcard, "--wildcard")
	add(p.Raw, "--raw")
	add(p.NoCheck, "--no-check")
	add(p.Timeout > 0, "--timeout "+p.Timeout.String())
	add(p.Delay > 0, "--delay "+p.Delay.String())
	for _, resolver := range p.Resolvers {
		options = append(options, "--resolver "+resolver)
	}
	return strings.Join(options, " ")
}

func runRemoveDNSProviders(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.RemoveEach(ctx, in.Args, cli.Cluster().RemoveDNSProvider)
}
