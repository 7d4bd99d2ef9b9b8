package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// ledgerScript is a shell script that imitates a database with two volumes. It writes each numbered record to
// both volumes, and then acknowledges the record in a directory that all hosts share. At startup, it also
// reports in that directory which data it found in the volumes.
const ledgerScript = `trap 'exit 0' TERM
touch /data/log /wal/log /shared/acked
if [ ! -e /shared/seeded ]; then
	mkdir -p /data/sub/deep && cd /data
	head -c 3000000 /dev/urandom >big
	echo x >sub/file && chown 70:71 sub/file && chmod 4750 sub/file && touch -d '2001-02-03 04:05:06' sub/file
	ln sub/file hard && ln -s sub/deep link && mkfifo fifo && truncate -s 1G sparse
	chown 70:70 . && chmod 750 . && touch /shared/seeded
fi
cd /data
n=$(wc -l <log)
seq 1 $n | cmp -s - log || n=-1
seed=$({ md5sum big; stat -c '%n %u:%g %a %h %F' . hard link fifo sub/deep; stat -c '%Y' sub/file; du -k sparse; readlink link; } 2>&1 | md5sum | cut -c1-8)
echo "$NODE $n $(wc -l </wal/log) $(wc -l </shared/acked) $seed" >>/shared/starts
cp log /wal/log && cp log /shared/acked
mkfifo /tmp/silent
while :; do
	n=$((n + 1))
	echo $n >>/data/log; echo $n >>/wal/log; [ -e /shared/fenced.$NODE ] || echo $n >>/shared/acked
	read -t 0.1 <>/tmp/silent # Unlike sleep, this starts no process.
done`

// ledger is the service shop_db, which runs ledgerScript with the volumes shop_data and shop_wal.
type ledger struct {
	t   *testing.T
	bed *testbed.Bed
	dir string
}

// ledgerStart describes the data that a task of the test database found in its volumes at startup.
type ledgerStart struct {
	node string
	// data and wal are the numbers of records in the two volumes, and were is the number of records
	// acknowledged so far. data is -1 if the records have gaps.
	data, wal, were int
	seed            string // seed is a fingerprint of the other files in the volume, and changes only if these files change.
}

// newLedger writes the stack file for the test database. The given labels are set on its data volume.
func newLedger(t *testing.T, bed *testbed.Bed, labels map[string]string) *ledger {
	l := &ledger{t, bed, t.TempDir()}
	if labels == nil {
		labels = map[string]string{}
	}
	file, err := json.Marshal(map[string]any{
		"services": map[string]any{"db": map[string]any{
			"image": testbed.WebV1, "command": []string{"sh", "/shared/ledger.sh"}, "environment": []string{"NODE={{.Node.Hostname}}"},
			"volumes": []string{"data:/data", "wal:/wal", l.dir + ":/shared"}, "network_mode": "none",
			"deploy": map[string]any{
				"update_config": map[string]string{"monitor": "300ms"},
				// All hosts have this directory, but cannot tell that from its file system.
				"labels": map[string]string{"shoal.no-home": "/shared"},
			},
		}},
		"volumes": map[string]any{"data": map[string]any{"labels": labels}, "wal": nil},
	})
	l.must(err)
	l.must(os.WriteFile(l.file(), file, 0o600))
	l.must(os.WriteFile(filepath.Join(l.dir, "ledger.sh"), []byte(ledgerScript), 0o600))
	return l
}

func (l *ledger) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *ledger) file() string { return filepath.Join(l.dir, "stack.yml") }

func (l *ledger) deploy() {
	l.t.Helper()
	n := len(l.starts())
	testbed.Must(l.t, l.bed.Host(0).Shoal("stack", "deploy", "--resolve-image", "never", "-c", l.file(), "shop"))
	l.started(n)
}

func (l *ledger) starts() (all []ledgerStart) {
	l.t.Helper()
	text, _ := os.ReadFile(filepath.Join(l.dir, "starts"))
	for _, line := range lines(string(text)) {
		var s ledgerStart
		if _, err := fmt.Sscan(line, &s.node, &s.data, &s.wal, &s.were, &s.seed); err != nil && line != "" {
			l.t.Fatalf("start %q: %v", line, err)
		} else if err == nil {
			all = append(all, s)
		}
	}
	return all
}

// started waits until the test database has started more than n times, and returns the last start. Every
// start must have found intact data.
func (l *ledger) started(n int) ledgerStart {
	l.t.Helper()
	var all []ledgerStart
	testbed.Eventually(l.t, patience, func() error {
		if all = l.starts(); len(all) <= n {
			return fmt.Errorf("no task has started after these: %+v", all)
		}
		return nil
	})
	for _, s := range all {
		if s.data < 0 || s.seed != all[0].seed || s.data != s.wal && s.data != s.wal+1 {
			l.t.Fatalf("a task has started with damaged data, or with volumes of different moments: %+v of %+v", s, all)
		}
	}
	return all[len(all)-1]
}

// lostNothing fails the test unless every task of the test database found all acknowledged records at startup.
func (l *ledger) lostNothing() {
	l.t.Helper()
	for _, s := range l.starts() {
		if s.data < s.were {
			l.t.Fatalf("records were lost: %+v of %+v", s, l.starts())
		}
	}
}

// acked returns the number of the last record that the test database has acknowledged.
func (l *ledger) acked() int {
	text, _ := os.ReadFile(filepath.Join(l.dir, "acked"))
	return strings.Count(string(text), "\n")
}

// writes waits until the test database has acknowledged more records, and returns the number of the last record.
func (l *ledger) writes() (n int) {
	l.t.Helper()
	before := l.acked()
	testbed.Eventually(l.t, patience, func() error {
		if n = l.acked(); n < before+2 {
			before = min(before, n)
			return fmt.Errorf("the service does not write: record %d is the last", n)
		}
		return nil
	})
	return n
}

// home returns the host that is the home node of the test database's volumes.
func (l *ledger) home() *testbed.Host {
	l.t.Helper()
	h, err := l.bed.Lookup(volumeIs(l.t, l.bed.Host(0), "shop_data", func(api.VolumeStatus) bool { return true }).Node)
	l.must(err)
	return h
}

// volumeIs waits until the status of a volume meets a condition. It sends the request of "shoal volume inspect",
// because starting that command for each attempt would cost more than the operation that the test waits for.
func volumeIs(t testing.TB, h *testbed.Host, name string, condition func(api.VolumeStatus) bool) (s api.VolumeStatus) {
	t.Helper()
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", h.Socket())
	}
	daemon := client.New("http://shoal", &http.Transport{DialContext: dial, DisableKeepAlives: true})
	testbed.Eventually(t, patience, func() (err error) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		s, err = daemon.Volume(ctx, name, endpoint.VolumeParams{Size: true})
		if err != nil {
			return err
		}
		if !condition(s) {
			text, err := json.Marshal(s)
			return errors.Join(fmt.Errorf("volume %s is not as expected: %s", name, text), err)
		}
		return nil
	})
	return s
}

// volumeFile returns the path on the test machine of a file in a volume of a testbed host.
func volumeFile(h *testbed.Host, volume, name string) string {
	return filepath.Join(h.Dir(), "var/lib/docker/volumes", volume, "_data", name)
}

// hasNoData waits until all volumes on a host are empty or removed, except for the named volumes and the
// volumes in the trash.
func hasNoData(t testing.TB, h *testbed.Host, but ...string) {
	t.Helper()
	testbed.Eventually(t, patience, func() error {
		files, err := filepath.Glob(volumeFile(h, "*", "*"))
		for _, f := range files {
			volume := filepath.Base(filepath.Dir(filepath.Dir(f)))
			if !slices.Contains(but, volume) && !strings.HasPrefix(volume, api.TrashPrefix) {
				return fmt.Errorf("%s still has %s", h.Name, strconv.Quote(f))
			}
		}
		return err
	})
}
