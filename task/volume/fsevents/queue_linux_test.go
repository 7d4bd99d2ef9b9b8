package fsevents

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

func TestFullQueueOfTheKernelIsReported(t *testing.T) {
	dir := treetest.Ext4(t)
	testenv.Need(t, testenv.Variant("a kernel with fanotify", CheckKernel() == nil))
	size := 16384
	if text, err := os.ReadFile("/proc/sys/fs/fanotify/max_queued_events"); err == nil {
		size, err = strconv.Atoi(strings.TrimSpace(string(text)))
		treetest.Must(t, err)
	}
	s, err := new(Pool).Subscribe(dir, func(ID) bool { return false })
	treetest.Must(t, err, os.Mkdir(dir+"/0", 0o755))
	defer s.Close()
	if s.Pending() > 0 {
		t.Error("a change of another directory is reported")
	}
	s.queue.mu.Lock() // This stops the reader.
	for i := 0; i <= size && err == nil; i++ {
		err = os.Rename(fmt.Sprint(dir, "/", i), fmt.Sprint(dir, "/", i+1))
	}
	s.queue.mu.Unlock()
	treetest.Must(t, err)
	if !s.Take().AreLost || s.Take().AreLost {
		t.Error("the loss is not reported exactly once")
	}
}
