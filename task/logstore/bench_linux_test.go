package logstore

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/logstream"
)

// BenchmarkSearch compares the processor time for searching 1 GB of lines with that of "zstd -dc | grep".
func BenchmarkSearch(b *testing.B) {
	testenv.Need(b, testenv.Programs("zstd"))
	r := newRig(b)
	archive := filepath.Join(r.dir, "lines.zst")
	fill(r, archive, 1e9)
	for _, c := range []struct{ name, pattern, grep string }{
		{"word", "panic", "panic"},
		{"ignore-case", "(?i)PANIC", "-i PANIC"},
		{"alternatives", "panic|fatal", "-E 'panic|fatal'"},
		{"pattern", "status=5[0-9]+", "-E 'status=5[0-9]+'"},
	} {
		b.Run(c.name, func(b *testing.B) {
			var ours, theirs time.Duration
			for b.Loop() {
				before := processorTime()
				got, _ := r.read(api.LogQuery{Grep: c.pattern})
				ours += processorTime() - before
				pipeline := exec.Command("sh", "-c", `zstd -dc "$0" | LC_ALL=C grep `+c.grep, archive)
				want, err := pipeline.Output()
				if err != nil || got != string(want) {
					b.Fatalf("found %d bytes, and grep %d: %v", len(got), len(want), err)
				}
				theirs += pipeline.ProcessState.UserTime() + pipeline.ProcessState.SystemTime()
			}
			b.ReportMetric(ours.Seconds()/float64(b.N), "store-cpu-s")
			b.ReportMetric(theirs.Seconds()/float64(b.N), "zstd-grep-cpu-s")
		})
	}
}

// fill writes the same lines to the store and to a file that zstd compresses with its default settings.
func fill(r *rig, archive string, size int) {
	zstd := exec.Command("zstd", "-q", "-o", archive)
	pipe, err := zstd.StdinPipe()
	r.must(errors.Join(err, zstd.Start()))
	plain, random := bufio.NewWriterSize(pipe, 1<<20), rand.New(rand.NewPCG(1, 1))
	r.collector.store.setLimits(api.LogLimits{Size: int64(size)})
	w := r.collector.store.newWriter(Container{TaskID: "web.1", Service: api.LoggedService{ID: "web"}})
	var line []byte
	for at := r.clock; size > 0; size -= len(line) {
		at = at.Add(time.Duration(random.IntN(1e6)))
		status, message := 200, "request handled"
		if random.IntN(100_000) == 0 {
			status, message = 500, "panic: index out of range"
		}
		line = fmt.Appendf(at.AppendFormat(line[:0], time.StampMilli), " level=info msg=\"%s\" path=/api/orders/%d status=%d took=%dms trace=%016x\n",
			message, random.IntN(1e5), status, random.IntN(300), random.Uint64())
		_, _ = plain.Write(line) // Flush reports the error.
		w.add(logstream.Record{Stream: logstream.Stdout, Time: at.UnixNano(), Text: line}, "")
		if w.draft.isFull() {
			r.must(w.flush())
		}
	}
	r.must(errors.Join(w.flush(), plain.Flush(), pipe.Close(), zstd.Wait()))
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
