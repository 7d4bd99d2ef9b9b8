package e2e

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// orders inserts numbered rows into the database of TestSoak, and remembers which rows were acknowledged.
type orders struct {
	bed    *testbed.Bed
	debian testbed.Debian

	// Only one goroutine at a time inserts rows and uses these fields.
	session     *psqlSession
	connections int
	lastID      int

	mu           sync.Mutex
	acknowledged []int
}

// psqlSession is a running psql. It keeps its connection open, as applications do, and exits at the first error.
type psqlSession struct {
	cmd    *exec.Cmd
	stdin  io.Writer
	stdout *bufio.Reader
	stderr bytes.Buffer
}

// psql returns the command line that connects to the database through the published port of a host.
func (o *orders) psql(through *testbed.Host, args ...string) []string {
	argv := append([]string{"psql", "-h", through.IP.String(), "-U", "postgres", "-qAtX", "-v", "ON_ERROR_STOP=1"}, args...)
	return append([]string{"env", "PGPASSWORD=" + password}, o.debian.Command(argv...)...)
}

// connect starts a session. Each session uses the next host.
func (o *orders) connect() error {
	hosts := o.bed.Hosts()
	o.connections++
	cmd := o.bed.Client().Command(context.Background(), o.psql(hosts[o.connections%len(hosts)])...)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	session := &psqlSession{cmd: cmd, stdin: stdin, stdout: bufio.NewReader(stdout)}
	cmd.Stderr = &session.stderr
	if err := o.bed.Client().StartOn(cmd); err != nil {
		return err
	}
	o.session = session
	return nil
}

func (o *orders) disconnect() {
	if o.session == nil {
		return
	}
	_ = o.session.cmd.Process.Kill()
	_ = o.session.cmd.Wait() // The error only says that psql failed or was killed.
	o.session = nil
}

// insert inserts the next row. psql prints the row's ID only after the server has committed the row.
func (o *orders) insert() error {
	if o.session == nil {
		if err := o.connect(); err != nil {
			return err
		}
	}
	session := o.session
	timeout := time.AfterFunc(flowTime, func() { _ = session.cmd.Process.Kill() })
	defer timeout.Stop()
	o.lastID++
	var answer string
	_, err := fmt.Fprintf(session.stdin, "INSERT INTO orders VALUES (%d) RETURNING id;\n", o.lastID)
	if err == nil {
		answer, err = session.stdout.ReadString('\n')
	}
	if err != nil || strings.TrimSpace(answer) != strconv.Itoa(o.lastID) {
		o.disconnect()
		return fmt.Errorf("insert row %d: psql printed %q and %q (%s)", o.lastID, answer, &session.stderr, session.cmd.ProcessState)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.acknowledged = append(o.acknowledged, o.lastID)
	return nil
}

// verify returns an error unless the database has all rows that it has acknowledged so far.
func (o *orders) verify(ctx context.Context) error {
	o.mu.Lock()
	acknowledged := o.acknowledged
	o.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	r := o.bed.Client().Run(ctx, o.psql(o.bed.Host(0), "-c", "SELECT id FROM orders")...)
	if err := r.Err(); err != nil {
		return fmt.Errorf("read the rows: %w", err)
	}
	stored := map[string]bool{}
	for _, id := range lines(r.Stdout) {
		stored[id] = true
	}
	var lost []int
	for _, id := range acknowledged {
		if !stored[strconv.Itoa(id)] {
			lost = append(lost, id)
		}
	}
	if len(lost) > 0 {
		return fmt.Errorf("%d of %d acknowledged rows are lost, from row %d to row %d", len(lost), len(acknowledged), lost[0], lost[len(lost)-1])
	}
	return nil
}
