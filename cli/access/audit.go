package access

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// AuditCommand returns the "shoal audit" command.
func AuditCommand() command.Spec {
	return command.Spec{
		Name: "audit", Usage: "Show the audit log: who changed what in the swarm, and which requests were refused", Arity: command.None, Run: runAudit,
		Flags: flags.Set{
			flags.Bool("follow", "f", "Follow the log"),
			flags.Text("format", "", format.Usage),
			command.NoTruncFlag(),
			flags.Bool("refused", "", "Show only refused requests"),
			flags.Text("since", "", `Show entries since timestamp (e.g. "2013-01-02T13:23:37Z") or relative (e.g. "42m" for 42 minutes, "7d")`),
			flags.Text("stack", "", "Show only entries about this stack"),
			flags.Text("tail", "n", `Number of entries to show from the end of the log (default 100, with --since or --until "all")`),
			flags.Text("until", "", `Show entries before a timestamp (e.g. "2013-01-02T13:23:37Z") or relative (e.g. "42m" for 42 minutes, "7d")`),
			flags.Text("user", "", "Show only entries of this user, token or certificate"),
			flags.Bool("verify", "", "Verify that no entry in the audit log has been changed or removed"),
		},
		Examples: auditExamples,
	}
}

// isReversed reports whether both Unix timestamps are set, and until is before since.
func isReversed(since, until string) bool {
	start, startErr := strconv.ParseFloat(since, 64)
	end, endErr := strconv.ParseFloat(until, 64)
	return startErr == nil && endErr == nil && end < start
}

func runAudit(ctx context.Context, cli *command.CLI, in command.Input) error {
	if in.Bool("verify") {
		return auditVerify(ctx, cli, in)
	}
	q := endpoint.AuditParams{
		Tail: in.Text("tail"), User: in.Text("user"), Stack: in.Text("stack"),
		Follow: in.Bool("follow"), Refused: in.Bool("refused"),
	}
	if q.Tail == "" && !in.AnyChanged("since", "until") {
		q.Tail = "100"
	}
	for name, into := range map[string]*string{"since": &q.Since, "until": &q.Until} {
		if text := in.Text(name); text != "" {
			if span, err := flags.ParseSpan(text); err == nil {
				text = span.String() // Docker's timestamp parser does not support days as a unit.
			}
			at, err := parse.Timestamp(text, time.Now()) // The time is interpreted with this machine's clock and time zone.
			if err != nil {
				return fmt.Errorf("invalid value for --%s: %q must be a duration such as 42m or 2d, or a time such as 2026-01-02T13:23:37Z", name, text)
			}
			*into = at
		}
	}
	if isReversed(q.Since, q.Until) {
		cli.Warnf("no entry can match: --until %s is before --since %s", in.Text("until"), in.Text("since"))
	}
	how := in.Text("format")
	if how != "json" && !in.Bool("follow") {
		var entries []api.AuditEntry
		err := auditEntries(ctx, cli, q, func(e api.AuditEntry, _ []byte) error {
			entries = append(entries, e)
			return nil
		})
		if err != nil {
			return err
		}
		if len(entries) == 0 && !in.AnyChanged("refused", "since", "stack", "tail", "until", "user") {
			cli.Warn([]string{"the audit log is empty; if audit logging is disabled, enable it with \"shoal swarm update --audit-keep 90d\""})
		}
		return cli.PrintTable(auditTable(entries), how)
	}
	for {
		err := auditEntries(ctx, cli, q, func(e api.AuditEntry, line []byte) error {
			q.After = fmt.Sprint(e.Number)
			q.Tail = "all"
			if how == "json" { // Print the entry unchanged, in the form in which it is hashed and forwarded.
				_, err := visible.Raw(cli.Out).Write(line)
				return err
			}
			table := auditTable([]api.AuditEntry{e})
			table.Continued = true
			return cli.PrintTable(table, how)
		})
		if err != nil && ctx.Err() == nil || !in.Bool("follow") {
			return err
		}
		// The response stream ends when the leader changes. The next request continues after the last entry received.
		if !notify.Sleep(ctx, auditReconnectDelay) {
			return command.ExitError{Code: 130, Msg: ""} // Pressing Ctrl-C is the normal way to stop --follow.
		}
	}
}

// auditReconnectDelay is how long "shoal audit --follow" waits before it reconnects after a response has ended.
const auditReconnectDelay = 200 * time.Millisecond

// auditEntries requests audit log entries from the daemon and calls the function each for every entry in the
// response.
func auditEntries(ctx context.Context, cli *command.CLI, q endpoint.AuditParams, each func(e api.AuditEntry, line []byte) error) error {
	response, err := cli.Cluster().AuditEntries(ctx, q)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	lines := bufio.NewReader(response.Body)
	for {
		line, err := lines.ReadBytes('\n')
		if len(bytes.TrimSpace(line)) == 0 || err != nil {
			return nil // An incomplete line is dropped. The next response contains that entry again.
		}
		var e api.AuditEntry
		if err := json.Unmarshal(line, &e); err != nil {
			return fmt.Errorf("read an entry of the audit log: %w", err)
		}
		if err := each(e, line); err != nil {
			return err
		}
	}
}

const auditColumns = `{{.Time}}\t{{.Who}}\t{{.What}}\t{{.Result}}`

func auditTable(entries []api.AuditEntry) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"Number": "NUMBER", "Time": "TIME", "Who": "WHO", "What": "WHAT", "Result": "RESULT", "Means": "MEANS", "User": "USER",
			"Credential": "CREDENTIAL", "From": "FROM", "Node": "NODE", "Action": "ACTION", "Kind": "KIND", "ID": "ID", "Name": "NAME",
			"Stack": "STACK", "Changes": "CHANGES", "Refused": "REFUSED", "Folded": "FOLDED", "OnBehalf": "ON BEHALF", "Hash": "HASH",
		},
		Default: auditColumns,
		Wrapped: "Result",
	}
	for _, e := range entries {
		result := strings.Join(e.Changes, ", ")
		if e.Refused != "" {
			result = "refused: " + e.Refused
		}
		if e.Folded > 0 {
			result += fmt.Sprintf(" (and %d more requests)", e.Folded)
		}
		t.Rows = append(t.Rows, format.Row{
			"Number": e.Number, "Time": e.Time.Local().Format(time.DateTime), "Who": auditWho(&e), "Result": strings.TrimSpace(result),
			"What": strings.Join(strings.Fields(e.Action+" "+e.Kind+" "+e.Name), " "), "Means": e.Means, "User": e.User, "Person": e.Person,
			"Credential": e.Credential, "From": e.From, "Node": e.Node, "Action": e.Action, "Kind": e.Kind, "ID": e.ID, "Name": e.Name,
			"Stack": e.Stack, "Changes": e.Changes, "Refused": e.Refused, "Folded": e.Folded, "OnBehalf": e.OnBehalf, "Hash": e.Hash,
			"Raw": format.Raw{"CreatedAt": format.Timestamp(e.Time)},
		})
	}
	return t
}

// auditWho formats the caller of an audit log entry, with the address or node that the request came from.
func auditWho(e *api.AuditEntry) string {
	if e.Means == "" && e.From != "" {
		return "unknown (" + e.From + ")"
	}
	if e.Means == "" {
		return "the swarm"
	}
	who := e.Caller()
	if e.OnBehalf {
		return "the swarm on behalf of " + who
	}
	if at := cmp.Or(e.From, e.Node); at != "" {
		who += " (" + at + ")"
	}
	return who
}

func auditVerify(ctx context.Context, cli *command.CLI, in command.Input) error {
	for _, name := range []string{"follow", "format", "refused", "since", "stack", "tail", "until", "user"} {
		if in.Changed(name) {
			return fmt.Errorf("--verify checks the whole log and cannot be combined with --%s", name)
		}
	}
	c, err := cli.Cluster().CheckAuditLog(ctx)
	if err != nil {
		return err
	}
	switch {
	case c.Broken != 0:
		return fmt.Errorf("entry %d of the audit log failed verification: %s; %d entries before it are intact", c.Broken, c.Why, c.Entries)
	case c.Entries == 0:
		fmt.Fprintln(cli.Out, "The audit log has no entries.")
	default:
		fmt.Fprintf(cli.Out, "Entries %d to %d are intact. Hash of the last entry: %s\n", c.First, c.Last, c.Hash)
	}
	return nil
}
