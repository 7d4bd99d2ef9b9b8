package audit

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// inbox collects the numbers of the audit entries that a receiver has received.
type inbox struct {
	mu  sync.Mutex
	got []uint64
}

func (i *inbox) add(line []byte) error {
	var e api.AuditEntry
	if err := json.Unmarshal(line, &e); err != nil {
		return fmt.Errorf("%w: %s", err, line)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.got = append(i.got, e.Number)
	return nil
}

// await waits until all entries up to the given number have arrived. They must arrive in order, except for
// duplicates.
func (i *inbox) await(t *testing.T, last uint64) {
	t.Helper()
	eventually(t, fmt.Sprintf("%d entries", last), func() bool {
		i.mu.Lock()
		defer i.mu.Unlock()
		next := uint64(1)
		for _, n := range i.got {
			if n > next {
				t.Fatalf("entry %d is missing: %v", next, i.got)
			}
			next = max(next, n+1)
		}
		return next == last+1
	})
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("no " + what)
		}
	}
}

// sendTo runs a Sender on a store that immediately packs its entries into blocks.
func sendTo(t *testing.T, to string) (s *store.Store, more func(from, to int)) {
	s = newStore(t, map[string]string{LabelTo: to})
	sender := NewSender(s, zap.NewNop())
	sender.saveEvery, sender.look, sender.retry = time.Millisecond, 10*time.Millisecond, 10*time.Millisecond
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = sender.Run(ctx)
	}()
	t.Cleanup(func() { cancel(); <-done })
	return s, func(from, to int) {
		record(t, s, from, to)
		tidy(t, keeperAt(s, time.Now()))
	}
}

func problem(s *store.Store) string {
	d, _ := Waiting(s.View())
	return d.Problem
}

// serveSyslog runs a TCP syslog server for length-prefixed messages.
func serveSyslog(t *testing.T, addr string, in *inbox) (l net.Listener, stop func()) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	var conns []net.Conn
	var mu sync.Mutex
	var all sync.WaitGroup
	all.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			mu.Lock()
			conns = append(conns, conn)
			mu.Unlock()
			all.Go(func() {
				r := bufio.NewReader(conn)
				for {
					var size int
					if _, err := fmt.Fscanf(r, "%d ", &size); err != nil {
						return
					}
					text := make([]byte, size)
					if _, err := io.ReadFull(r, text); err != nil {
						return
					}
					head, line, _ := bytes.Cut(text, []byte(" shoal - audit - "))
					if !strings.HasPrefix(string(head), "<109>1 20") {
						t.Errorf("message begins with %s", head)
					}
					if err := in.add(line); err != nil {
						t.Error(err)
					}
				}
			})
		}
	})
	return l, sync.OnceFunc(func() {
		_ = l.Close()
		mu.Lock()
		for _, c := range conns {
			_ = c.Close()
		}
		mu.Unlock()
		all.Wait()
	})
}

// TestSyslogAwayAndBack stops and restarts the syslog server, including while the server has unread messages.
func TestSyslogAwayAndBack(t *testing.T) {
	in := new(inbox)
	l, stop := serveSyslog(t, "127.0.0.1:0", in)
	addr := l.Addr().String()
	s, more := sendTo(t, "syslog://"+addr)
	more(1, 20)
	in.await(t, 20)
	stop()
	deaf, err := net.Listen("tcp", addr) // this listener accepts a connection but does not process its messages
	if err != nil {
		t.Fatal(err)
	}
	more(21, 30)
	conn, err := deaf.Accept()
	if err != nil {
		t.Fatal(err)
	}
	_, _ = conn.Read(make([]byte, 1)) // the messages have been sent, and are now lost
	_, _ = conn.Close(), deaf.Close()
	more(31, 40)
	eventually(t, "problem", func() bool { return problem(s) != "" })
	_, stop = serveSyslog(t, addr, in)
	defer stop()
	in.await(t, 40)
	eventually(t, "end of the problem", func() bool { return problem(s) == "" })
}

// TestLocalSyslog checks that messages to the local syslog daemon have the format that the C library sends.
// journald and rsyslog treat the word before the colon as the program name.
func TestLocalSyslog(t *testing.T) {
	form := regexp.MustCompile(`^<109>[A-Z][a-z]{2} [ 1-3]\d \d\d:\d\d:\d\d shoal: (\{.*\})$`)
	for _, network := range []string{"unixgram", "unix"} {
		t.Run(network, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "log")
			var from func() (io.Reader, error)
			if network == "unixgram" {
				conn, err := net.ListenPacket(network, path)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				from = func() (io.Reader, error) {
					text := make([]byte, 64<<10)
					n, _, err := conn.ReadFrom(text)
					return bytes.NewReader(append(text[:n], '\n')), err
				}
			} else {
				l, err := net.Listen(network, path)
				if err != nil {
					t.Fatal(err)
				}
				defer l.Close()
				from = func() (io.Reader, error) { return l.Accept() }
			}
			_, more := sendTo(t, "syslog://"+path)
			more(1, 3)
			in := new(inbox)
			for len(in.got) < 3 {
				r, err := from()
				if err != nil {
					t.Fatal(err)
				}
				lines := bufio.NewScanner(r)
				for len(in.got) < 3 && lines.Scan() {
					found := form.FindSubmatch(lines.Bytes())
					if found == nil {
						t.Fatalf("message %q", lines.Text())
					}
					if err := in.add(found[1]); err != nil {
						t.Fatal(err)
					}
				}
			}
			in.await(t, 3)
		})
	}
}

func TestHTTPAwayAndBack(t *testing.T) {
	in := new(inbox)
	var mu sync.Mutex
	status := http.StatusOK
	answer := func(code int) {
		mu.Lock()
		defer mu.Unlock()
		status = code
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if user, password, _ := r.BasicAuth(); user != "u" || password != "geheim" || r.URL.RawQuery != "a=b" {
			t.Errorf("request to %s by %s", r.URL, user)
		}
		w.WriteHeader(status)
		if status != http.StatusOK {
			return
		}
		body, _ := io.ReadAll(r.Body)
		for line := range bytes.Lines(body) {
			if err := in.add(line); err != nil {
				t.Error(err)
			}
		}
	}))
	defer server.Close()
	s, more := sendTo(t, strings.Replace(server.URL, "://", "://u:geheim@", 1)+"/in?a=b")
	more(1, 5)
	in.await(t, 5)
	answer(http.StatusServiceUnavailable)
	more(6, 9)
	eventually(t, "problem", func() bool { return strings.Contains(problem(s), "503") })
	more(10, 12)
	if _, n := Waiting(s.View()); n != 7 {
		t.Errorf("%d entries wait, not 7", n)
	}
	answer(http.StatusOK)
	in.await(t, 12)
	eventually(t, "end of the problem", func() bool { _, n := Waiting(s.View()); return problem(s) == "" && n == 0 })
	if !slices.IsSorted(in.got) || len(in.got) != 12 {
		t.Errorf("an endpoint that confirms gets nothing twice: %v", in.got)
	}
}

// TestFile sends audit entries to a file. It also renames the file, as logrotate does.
func TestFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "audit.log")
	s, more := sendTo(t, "file://"+path)
	more(1, 3)
	eventually(t, "problem", func() bool { return strings.Contains(problem(s), "no such file") })
	if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	count := func(path string) int {
		raw, _ := os.ReadFile(path)
		return bytes.Count(raw, []byte("\n"))
	}
	eventually(t, "lines", func() bool { return count(path) == 3 })
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	more(4, 5)
	eventually(t, "lines in the new file", func() bool { return count(path) == 2 })
}
