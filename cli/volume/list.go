package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

func runList(ctx context.Context, cli *command.CLI, in command.Input) error {
	which := in.Filters()
	if err := which.Validate(map[string]bool{"name": true, "node": true, "service": true, "stack": true}); err != nil {
		return fmt.Errorf("%w: the supported filters are name, node, service and stack", err)
	}
	if in.Bool("trash") {
		return listTrash(ctx, cli, in)
	}
	if in.Bool("all") {
		return errors.New("--all requires --trash")
	}
	all, err := cli.Cluster().Volumes(ctx, endpoint.VolumeParams{Size: !in.Bool("quiet")})
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(s api.VolumeStatus) bool {
		return !which.FuzzyMatch("name", s.Name) || !which.ExactMatch("node", s.Node) || !which.ExactMatch("stack", s.Stack) ||
			which.Contains("service") && !slices.ContainsFunc(s.Services, func(name string) bool { return which.ExactMatch("service", name) })
	})
	slices.SortStableFunc(all, func(a, b api.VolumeStatus) int { return format.Naturally(a.Name, b.Name) })
	how := command.ListFormat(in, "{{.Name}}")
	if err := cli.PrintTable(table(all), how); err != nil || how != "" {
		return err
	}
	for _, s := range all {
		for _, problem := range health.VolumeProblems(s) {
			command.PrintWarning(cli.Err, s.Name+": "+problem)
		}
	}
	noteTrash(ctx, cli, in)
	return nil
}

func table(all []api.VolumeStatus) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"Name":     "NAME",
			"Node":     "NODE",
			"State":    "STATE",
			"Size":     "SIZE",
			"Services": "SERVICES",
			"Copies":   "COPIES",
			"Backup":   "LAST BACKUP",
			"Stack":    "STACK",
			"Path":     "PATH",
		},
		Default:  "{{.Name}}\t{{.Node}}\t{{.State}}\t{{.Size}}\t{{.Services}}\t{{.Copies}}\t{{.Backup}}",
		Optional: []string{"Services", "Size"},
	}
	if slices.ContainsFunc(all, func(s api.VolumeStatus) bool { return s.Type != api.DataVolume }) {
		t.Default += "\t{{.Path}}"
	}
	for _, s := range all {
		raw := format.Raw{
			"SizeBytes": nil, "BackupAt": nil,
			"Copies": format.If(s.Node != "", health.UsableCopies(s)), "WantedCopies": format.If(s.Node != "", s.WantedCopies),
		}
		row := format.Row{
			"Name":     s.Name,
			"Node":     s.Node,
			"State":    s.State,
			"Size":     "",
			"Services": strings.Join(s.Services, ","),
			"Copies":   copies(s),
			"Backup":   "",
			"Stack":    s.Stack,
			"Path":     pathOf(s),
			"Raw":      raw,
		}
		if s.Bytes != nil {
			row["Size"], raw["SizeBytes"] = size(*s.Bytes), *s.Bytes
		}
		if last := slices.MaxFunc([]time.Time{s.LastBackup(), s.FullBackupAt}, time.Time.Compare); s.Backup != nil || !last.IsZero() {
			row["Backup"], raw["BackupAt"] = backupAge(last), format.Timestamp(last)
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// pathOf returns the path on the node or in the project that a volume stands for, or "".
func pathOf(s api.VolumeStatus) string { return cmp.Or(s.HostPath, s.Labels[api.ProjectPathLabel]) }

// copies formats the number of nodes that have a volume's data, the desired number, and the age of each
// volume replica.
func copies(s api.VolumeStatus) string {
	if s.Node == "" {
		return ""
	}
	var complete []string
	for _, c := range s.Copies {
		if !c.At.IsZero() && !c.Down {
			complete = append(complete, c.Node+" "+replicaAge(s, c))
		}
	}
	text := fmt.Sprintf("%d/%d", health.UsableCopies(s), s.WantedCopies)
	if len(complete) > 0 {
		text += " (" + strings.Join(complete, ", ") + ")"
	}
	return text
}

// replicaAge formats the lag of a continuously updated volume replica, or the age of any other replica.
func replicaAge(s api.VolumeStatus, c api.CopyStatus) string {
	if s.HA {
		return health.DescribeLag(c.Lag)
	}
	return ago(c.At)
}

// backupAge formats the age of the latest backup. A zero time means that all backups were removed.
func backupAge(t time.Time) string {
	if t.IsZero() {
		return "none left"
	}
	return ago(t)
}

// location describes a node that stores backups in a local directory.
func location(l api.BackupLocationStatus) string {
	text := l.Node + ", up to " + utc(l.At)
	switch {
	case l.Removed:
		text += "; the node has left the cluster"
	case l.Down:
		text += "; the node is down"
	case l.Storage == api.StorageOfData:
		text += "; on the same disk as the node's volumes"
	}
	return text
}

func utc(t time.Time) string { return t.UTC().Format(time.DateTime + " MST") }

func ago(t time.Time) string { return strings.ToLower(units.HumanDuration(time.Since(t))) + " ago" }

func runInspect(ctx context.Context, cli *command.CLI, in command.Input) error {
	measured := command.Finder(ctx, cli, endpoint.Volume, endpoint.VolumeParams{Size: true})
	return cli.Inspect(in, measured, func(object any) error { return page(object.(api.VolumeStatus)).Flush(cli.Out) })
}

func page(s api.VolumeStatus) *format.Page {
	var p format.Page
	line := func(name, value string) {
		if value != "" {
			p.Line("%-12s%s", name+":", value)
		}
	}
	line("Name", s.Name)
	line("Type", string(s.Type))
	line("Path", pathOf(s))
	line("State", s.State)
	line("Node", s.Node)
	if s.Bytes != nil {
		line("Size", size(*s.Bytes))
	}
	line("Services", cmp.Or(strings.Join(s.Services, ", "), "none"))
	line("Data", s.Notice)
	if s.HA {
		line("Copies", copies(s)+", continuously")
	} else if s.CopyEvery > 0 {
		line("Copies", copies(s)+", every "+format.Interval(s.CopyEvery))
	}
	for _, c := range s.Copies {
		line("Slowed by", c.Slow)
	}
	if !s.FullBackupAt.IsZero() {
		line("Backup", backupAge(s.FullBackupAt)+`, with the whole cluster; see "shoal backup ls"`)
	}
	for _, b := range s.Backups {
		line("Backup", backupAge(b.At)+"; "+schedule(&b))
		for _, l := range b.Locations {
			line("Stored on", location(l))
		}
		if !b.VerifiedAt.IsZero() {
			line("Verified", ago(b.VerifiedAt))
		}
	}
	if op := s.Operation; op != nil {
		line("Ongoing", strings.TrimSuffix(fmt.Sprintf("%s, %s, %s so far; to %s", op.Kind, op.Phase, size(op.Bytes), op.Node), "; to "))
	}
	if o := s.Outcome; o != nil && o.Failed {
		line("Last", fmt.Sprintf("%s, failed %s: %s", o.Kind, ago(o.At), o.Text))
	} else if o != nil {
		line("Last", fmt.Sprintf("%s, %s: %s", o.Kind, ago(o.At), o.Text))
	}
	for _, f := range s.Former {
		line("Not in use", fmt.Sprintf("volume %s on %s, since %s", f.Volume, f.Node, f.Until.UTC().Format(time.DateTime+" MST")))
	}
	for _, problem := range health.VolumeProblems(s) {
		line("Problem", problem)
	}
	if len(s.Labels) > 0 {
		p.Labels(" ", s.Labels)
	}
	return &p
}

// schedule describes a backup schedule: its target, its interval, and how many backups are kept.
func schedule(b *api.BackupStatus) string {
	if b.Every == 0 {
		return "to " + b.Target + ", without a schedule"
	}
	text := "every " + format.Interval(b.Every) + " to " + b.Target
	if b.Keep > 0 {
		return fmt.Sprintf("%s, which keeps the last %d", text, b.Keep)
	}
	return text + ", which keeps all backups: use --keep to limit their number"
}
