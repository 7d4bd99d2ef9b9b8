package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	maxContinuousMB  = 400
	memoryWritesTime = time.Minute
)

// memoryData is the content of a volume. change is a shell command that makes change number $n in /data.
type memoryData struct {
	name   string
	fill   func(dir string) error
	change string
}

func largeFileData(gb float64) memoryData {
	size := max(int64(gb*1e9), pageSize)
	return memoryData{
		name:   fmt.Sprintf("a file of %g GB", gb),
		fill:   func(dir string) error { return writeLarge(filepath.Join(dir, "large"), size) },
		change: fmt.Sprintf("dd if=/dev/urandom of=/data/large bs=%d count=1 seek=$((n * 1000003 %% %d)) conv=notrunc 2>/dev/null", pageSize, size/pageSize),
	}
}

// manyFilesData has files with different contents, so that each has a chunk of its own.
func manyFilesData(count int) memoryData {
	fill := func(dir string) error {
		for n := range count {
			folder := filepath.Join(dir, fmt.Sprint(n/filesPerDirectory))
			if n%filesPerDirectory == 0 {
				if err := os.Mkdir(folder, 0o755); err != nil {
					return err
				}
			}
			if err := os.WriteFile(filepath.Join(folder, fmt.Sprint(n)), fmt.Appendln(nil, n), 0o644); err != nil {
				return err
			}
		}
		return nil
	}
	change := fmt.Sprintf("printf %%4000s $n >/data/$((n %% %d))/upload-$n", count/filesPerDirectory)
	return memoryData{name: fmt.Sprint(count, " files"), fill: fill, change: change}
}

// continuousMemory measures the daemon's peak RSS during the first backup, and during ten changes a second afterwards. The
// target is a directory, because the S3 server keeps its objects in memory.
func continuousMemory(ctx context.Context, l *lab, data memoryData) error {
	return withMany(ctx, l, 1, 0, func(m *many) error {
		h := m.hosts[0]
		if err := m.bed.ImportWeb(ctx, "."); err != nil {
			return err
		}
		v, err := m.newVolume(ctx, "data", "/data", "--no-healthcheck", testbed.WebV1)
		if err != nil {
			return err
		}
		if err := data.fill(v.dir(h)); err != nil {
			return err
		}
		c := &continuousTarget{host: h, target: api.BackupTarget{URL: backupDir}}
		if err := h.Run(ctx, "sh", "-ec", "mkdir "+backupDir+"; sync").Err(); err != nil {
			return err
		}
		began := time.Now()
		if err := c.begin(ctx); err != nil {
			return err
		}
		cpuBefore, peaks, err := m.daemons()
		if err != nil {
			return err
		}
		fmt.Printf("\nContinuous backup of %s\n", data.name)
		fmt.Printf("The first backup and the first moment take %s s, and up to %s MB\n", digits(time.Since(began).Seconds()), digits(peaks[0]))

		began = time.Now()
		period := min(memoryWritesTime, 2*l.continuous.load)
		script := fmt.Sprintf("(n=0; while sleep 0.1; do n=$((n+1)); %s; done) & sleep %.0f; kill $!", data.change, period.Seconds())
		if err := h.Shoal("exec", v.name, "--", "sh", "-ec", script).Err(); err != nil {
			return err
		}
		cpu, peaks, err := m.daemons()
		if err != nil {
			return err
		}
		fmt.Printf("During %s of writes, the daemon uses %s %% of a core\n", period, digits(100*(cpu-cpuBefore).Seconds()/period.Seconds()))
		reportLimit("The daemon's peak memory meanwhile, in MB", peaks[0], maxContinuousMB)
		return c.reportGaps(ctx, began)
	})
}
