package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const interfaceBackups = "/var/lib/interface-backups"

// interfaceSizes are the numbers of services of the two projects.
var interfaceSizes = []int{4, 40}

// timedFeature is one thing that users do with the project "app". It has no time for an interface whose field is empty.
type timedFeature struct {
	name    string
	script  string // a shell script, for the CLI and SSH
	api     string // a path of the API
	console string // a page
}

func timedFeatures() []timedFeature {
	return []timedFeature{
		{name: "list services", script: "shoal compose -p app ps", api: "/services?status=true", console: "/"},
		{name: "status of the stack", script: "shoal stack status app", api: "/shoal/stacks/app", console: "/stacks/app"},
		{name: "history", script: "shoal stack history app", api: "/shoal/stacks/app/releases"},
		{name: "variables", script: "shoal env ls -p app", api: "/shoal/stacks/app/variables"},
		{name: "volumes", script: "shoal volume ls", api: "/shoal/volumes", console: "/volumes"},
		{name: "logs", script: "shoal compose -p app logs --tail 10", console: "/logs?stack=app"},
		{name: "requests", script: "shoal logs --access --tail 10 app", console: "/routes"},
		{name: "backups", script: "shoal backup ls", api: "/shoal/backups", console: "/backups"},
		{name: "dry run", script: "shoal up -p app --dry-run", console: "/deploy/app"},
		{name: "unchanged up", script: "shoal up -p app"},
		{name: "one-off command", script: "shoal compose -p app run --rm -T s0 sleep 0"},
		{name: "change one service", script: "shoal env set -p app MODE=$(date +%N)"},
		{name: "save a backup", script: "SHOAL_BACKUP_PASSPHRASE=only-for-this-benchmark shoal backup save --all " + interfaceBackups},
	}
}

// interfaces times everyday features through the CLI, SSH, the API and the console. Each service has a task, a route and a volume.
// The first run of each feature is not counted.
func interfaces(ctx context.Context, l *lab) error {
	dir, err := os.MkdirTemp("", "shoal-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	dir = filepath.Join(dir, "app")
	if err := l.shoal.Run(ctx, "mkdir", "-p", interfaceBackups).Err(); err != nil {
		return err
	}
	features := timedFeatures()
	rows := make([][]string, len(features))
	header := []string{"ms"}
	err = l.withSSHLogin(ctx, func(login sshLogin) error {
		for _, size := range interfaceSizes {
			if err := l.deploySized(ctx, dir, size); err != nil {
				return err
			}
			header = append(header, fmt.Sprint("CLI, ", size), "SSH", "API", "console")
			for i, f := range features {
				cells, err := l.timeFeature(ctx, f, dir, login)
				if err != nil {
					return fmt.Errorf("%s: %w", f.name, err)
				}
				rows[i] = append(rows[i], cells...)
			}
		}
		return l.timeBareLogin(ctx, login)
	})
	if err != nil {
		return err
	}
	fmt.Printf("\nFeatures by interface and number of services (%d rounds; SSH has round trips of %s)\n", l.rounds, remoteRoundTrip)
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	_, _ = fmt.Fprintf(table, "%s\t\n", strings.Join(header, "\t")) // Flush reports errors.
	for i, f := range features {
		_, _ = fmt.Fprintf(table, "%s\t%s\t\n", f.name, strings.Join(rows[i], "\t"))
	}
	return errors.Join(table.Flush(), l.shoal.Run(ctx, localScript(dir, "shoal down -p app")...).Err())
}

func localScript(dir, script string) []string {
	return []string{"env", "--chdir", dir, "sh", "-ec", script}
}

const sizedService = `  s%[1]d:
    image: %[2]q
    environment: {MODE: %[3]q}
    volumes: ["v%[1]d:/data"]
    deploy: {labels: {shoal.http: s%[1]d.test, shoal.http.port: "80", shoal.http.tls: "off"}}
`

func (l *lab) deploySized(ctx context.Context, dir string, size int) error {
	var services, volumes strings.Builder
	for i := range size {
		mode := "fixed"
		if i == 0 {
			mode = "${MODE:-first}"
		}
		fmt.Fprintf(&services, sizedService, i, testbed.WebV1, mode)
		fmt.Fprintf(&volumes, "  v%d:\n", i)
	}
	text := "services:\n" + services.String() + "volumes:\n" + volumes.String()
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(text), 0o644)); err != nil {
		return err
	}
	return l.shoal.Run(ctx, localScript(dir, "shoal up -p app")...).Err()
}

// timeBareLogin prints how long OpenSSH takes to log in and out. Each command through SSH includes most of that.
func (l *lab) timeBareLogin(ctx context.Context, login sshLogin) error {
	bare := []*subject{{name: "ssh", measure: func(ctx context.Context) ([]float64, error) {
		begin := time.Now()
		err := login.client.Run(ctx, login.script("/", `ssh -T "$SHOAL_HOST" </dev/null`)...).Err()
		return []float64{since(begin)}, err
	}}}
	if err := countTurns(ctx, l.rounds, bare); err != nil {
		return err
	}
	printTable(os.Stdout, "A login without a request", []string{"ms"}, bare)
	return nil
}

// timeFeature returns the median time of each interface.
func (l *lab) timeFeature(ctx context.Context, f timedFeature, dir string, login sshLogin) (cells []string, _ error) {
	ways := []struct {
		input string
		do    func() error
	}{
		{f.script, func() error { return l.shoal.Run(ctx, localScript(dir, f.script)...).Err() }},
		{f.script, func() error { return login.client.Run(ctx, login.script(dir, f.script)...).Err() }},
		{f.api, func() error { return l.askSocket(ctx, f.api) }},
		{f.console, func() error { return l.askSocket(ctx, "/shoal/ui"+f.console) }},
	}
	for i, way := range ways {
		if way.input == "" {
			cells = append(cells, "")
			continue
		}
		s := &subject{name: way.input, measure: func(context.Context) ([]float64, error) {
			begin := time.Now()
			err := way.do()
			return []float64{since(begin)}, err
		}}
		turns := countTurns
		if i == 0 {
			turns = takeTurns
		}
		if err := turns(ctx, l.rounds, []*subject{s}); err != nil {
			return nil, err
		}
		cells = append(cells, digits(median(s.column(0))))
	}
	return cells, nil
}

// askSocket reads a path from the daemon's socket, on a new connection.
func (l *lab) askSocket(ctx context.Context, path string) error {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", l.shoal.Socket())
	}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost"+path, nil)
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %.200s", response.Status, body)
	}
	return err
}
