package e2e

import (
	"bufio"
	"context"
	"crypto/md5"
	"crypto/rand"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const orderWriterInterval = 100 * time.Millisecond

// orderRow is what a database has of an order: the release that has stored the upload, and the upload's MD5 sum.
type orderRow struct {
	release int
	upload  string
}

// writtenOrder is an entry in the log of an orderWriter. acknowledged is zero if the order has failed, or is in progress.
type writtenOrder struct {
	orderRow
	began, acknowledged time.Time
}

// orderWriter stores orders in a stack of momentProject: first the upload, and then the row. It runs outside of the stack, so
// a restored stack does not change, and the log survives the server.
type orderWriter struct {
	app, db *lineSession
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu  sync.Mutex
	log []writtenOrder // by ID
}

func newOrderWriter(t *testing.T, h *testbed.Host, db momentDatabase) *orderWriter {
	w := &orderWriter{
		app: &lineSession{host: h, service: db.name + "_app", command: "sh -e"},
		db:  &lineSession{host: h, service: db.name + "_db", command: db.client},
	}
	w.ctx, w.cancel = context.WithCancel(t.Context())
	t.Cleanup(w.stop)
	return w
}

// start writes until stop is called. An order fails while its container is replaced.
func (w *orderWriter) start(t *testing.T) {
	w.running.Go(func() {
		for notify.Sleep(w.ctx, orderWriterInterval) {
			if err := w.write(); err != nil && w.ctx.Err() == nil {
				t.Logf("an order has failed: %v", err)
				notify.Sleep(w.ctx, 5*orderWriterInterval)
			}
		}
	})
}

func (w *orderWriter) stop() {
	w.cancel()
	w.running.Wait()
	w.app.close()
	w.db.close()
}

func (w *orderWriter) orders() []writtenOrder {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.log)
}

func (w *orderWriter) record(id int, o writtenOrder) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.log = append(w.log[:id], o)
}

// write stores one order. Its transaction also changes an older row and its index, so that pages are overwritten.
func (w *orderWriter) write() error {
	id := len(w.log)
	upload := strings.Repeat(rand.Text(), 1+id*37%400)
	o := writtenOrder{began: time.Now(), upload: fmt.Sprintf("%x", md5.Sum([]byte(upload+"\n")))}
	w.record(id, o)
	answer, err := w.app.ask(w.ctx, fmt.Sprintf("echo %s >/uploads/%d; read release </version; echo $release", upload, id))
	if err != nil {
		return err
	}
	if _, err := fmt.Sscan(answer, &o.release); err != nil {
		return fmt.Errorf("the app answers %q: %w", answer, err)
	}
	w.record(id, o)
	const transaction = "begin; insert into orders values (%d, %d, '%s', '%s', '%s'); update orders set tag = '%s' where id = %d; " +
		"update counter set n = n + 1; commit; select 'stored';"
	padding := strings.Repeat(rand.Text(), 40)
	answer, err = w.db.ask(w.ctx, fmt.Sprintf(transaction, id, o.release, o.upload, rand.Text(), padding, rand.Text(), 1000003%(id+1)))
	if err != nil {
		return err
	}
	if answer != "stored\n" {
		return fmt.Errorf("the database answers %q", answer)
	}
	o.acknowledged = time.Now()
	w.record(id, o)
	return nil
}

// lineSession is a command in a task that answers each line with a line. It starts again after an error.
type lineSession struct {
	host             *testbed.Host
	service, command string

	cmd    *exec.Cmd
	in     io.Writer
	out    *bufio.Reader
	stderr strings.Builder
}

func (s *lineSession) open(ctx context.Context) (err error) {
	cmd := s.host.Command(ctx, s.host.ShoalBinary(), "exec", "-i", s.service, "sh", "-c", "exec "+s.command)
	s.stderr.Reset()
	cmd.Stderr = &s.stderr
	if s.in, err = cmd.StdinPipe(); err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	s.out = bufio.NewReader(out)
	if err := s.host.StartOn(cmd); err != nil {
		return err
	}
	s.cmd = cmd
	return nil
}

func (s *lineSession) close() {
	if s.cmd != nil {
		_ = s.cmd.Process.Kill()
		_ = s.cmd.Wait() // The error only says that the process was killed.
		s.cmd = nil
	}
}

func (s *lineSession) ask(ctx context.Context, line string) (answer string, err error) {
	if s.cmd == nil {
		if err := s.open(ctx); err != nil {
			return "", err
		}
	}
	if _, err = io.WriteString(s.in, line+"\n"); err == nil {
		answer, err = s.out.ReadString('\n')
	}
	if err != nil {
		s.close()
		return "", fmt.Errorf("%s: %w: %s", s.service, err, &s.stderr)
	}
	return answer, nil
}

// restoredOrders is the content of a restored stack. Its maps are by the ID of the order.
type restoredOrders struct {
	release, counter int
	rows             map[int]orderRow
	uploads          map[int]string
}

// compare returns an error unless the stack has each order that was acknowledged before one time, and none that began after another.
func (r restoredOrders) compare(log []writtenOrder, due, latest time.Time) error {
	if r.counter != len(r.rows) {
		return fmt.Errorf("there are %d rows, but their transactions have counted %d", len(r.rows), r.counter)
	}
	newest := -1
	for id, row := range r.rows {
		switch {
		case id >= len(log) || row != log[id].orderRow:
			return fmt.Errorf("row %d was never written as %+v", id, row)
		case r.uploads[id] != row.upload:
			return fmt.Errorf("the upload of row %d has the sum %q, want %q", id, r.uploads[id], row.upload)
		case row.release > r.release:
			return fmt.Errorf("row %d is from release %d, but the code is from release %d", id, row.release, r.release)
		}
		newest = max(newest, id)
	}
	for id, o := range log {
		_, hasRow := r.rows[id]
		_, hasUpload := r.uploads[id]
		switch {
		case hasUpload && o.began.After(latest):
			return fmt.Errorf("order %d is restored, but began %s later", id, o.began.Sub(latest))
		case hasRow || o.acknowledged.IsZero():
		case id < newest:
			return fmt.Errorf("row %d is missing, although the later row %d is restored", id, newest)
		case o.acknowledged.Before(due):
			return fmt.Errorf("row %d is missing, although it was acknowledged %s earlier", id, latest.Sub(o.acknowledged))
		}
	}
	return nil
}
