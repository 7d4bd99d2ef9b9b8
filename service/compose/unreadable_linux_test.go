package compose

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

func TestUnreadableDataNeedsAChoice(t *testing.T) {
	// Root can read every directory, so this thread gives up its capabilities. The thread ends with the test.
	runtime.LockOSThread()
	var none [2]unix.CapUserData
	if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]); err != nil {
		t.Fatal(err)
	}
	dir := folder(t, map[string]string{"pg/PG_VERSION": ""})
	path := filepath.Join(dir, "pg")
	if err := os.Chmod(path, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Chmod(path, 0o700) })
	var asked api.Question
	ask := func(q api.Question) (api.Answer, error) {
		asked = q
		return "", nil
	}
	mustAttach(t, Input{Dir: dir}, mounting("./pg:/x"), Deployed{Ask: ask})
	if !strings.Contains(asked.Text, "sudo") || len(asked.Choices) != 1 || asked.Choices[0].Answer != api.AnswerSkip {
		t.Errorf("got the question %+v", asked)
	}
	if a := mustAttach(t, Input{Dir: dir}, mounting("./pg:/x"), Deployed{HasVolume: func(string) bool { return true }}); a.kinds() != "volume ./pg" {
		t.Errorf("a volume becomes %q", a.kinds())
	}
}

func TestFilesOfAContainerAreAQuestionOutsideGit(t *testing.T) {
	dir := folder(t, map[string]string{"x/rows": ""})
	err := os.Chown(filepath.Join(dir, "x/rows"), os.Getuid()+1, -1)
	testenv.Need(t, testenv.Available("the right to change the owner of a file", err))
	for mount, choices := range map[string]string{"./x:/x": "yes copy", "./x:/x:ro": ""} {
		user, offered := answering(Deployed{}, "")
		if mustAttach(t, Input{Dir: dir}, mounting(mount), user); offered() != choices {
			t.Errorf("%s: the choices are %q, want %q", mount, offered(), choices)
		}
	}
}
