package deploy

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// withComposeContainer returns a leader whose engine has a container of a project's service db.
func withComposeContainer(project, state, mount string) cannedLeader {
	return cannedLeader{
		"/can-i": `{"Allowed":true}`,
		"/containers/json": fmt.Sprintf(`[{"Id":"1","Names":["/web/db","/db-1"],"State":%q,"Labels":{%q:%q,%q:"db"},"Mounts":[%s]}]`,
			state, labelComposeProject, project, labelComposeService, mount),
	}
}

func TestLocalWriters(t *testing.T) {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	writes := func(path string) string { return fmt.Sprintf(`{"RW":true,"Source":%q}`, path) }
	for name, tt := range map[string]struct {
		project, state, mount string
		found                 bool
	}{
		"same directory":        {"", "running", writes(dir), true},
		"subdirectory":          {"", "paused", writes(dir + "/pg"), true},
		"symlink":               {"", "running", writes(link), true},
		"bound volume":          {"", "running", `{"RW":true,"Name":"bound"}`, true},
		"parent in the project": {"shop", "running", writes(filepath.Dir(dir)), true},
		"parent in a tool":      {"tools", "running", writes(filepath.Dir(dir)), false},
		"stopped":               {"shop", "exited", writes(dir), false},
		"tmpfs":                 {"shop", "running", writes(""), false},
		"read-only":             {"shop", "running", fmt.Sprintf(`{"Source":%q}`, dir), false},
	} {
		leader := withComposeContainer(tt.project, tt.state, tt.mount)
		leader["/volumes"] = fmt.Sprintf(`{"Volumes":[{"Name":"bound","Options":{"o":"bind","device":%q}}]}`, dir)
		p := leader.submission(t, "")
		p.mounted = []compose.MountedPath{{Path: "./data", InitialData: dir}}
		var asked string
		err := p.checkLocalWriters(t.Context(), func(q api.Question) (api.Answer, error) {
			asked = q.Text
			return "", nil
		})
		if err != nil || strings.Contains(asked, `"docker stop db-1"`) != tt.found {
			t.Errorf("%s: project files give the question %q and the error %v", name, asked, err)
		}
		p.stack.Copies = []compose.LocalCopy{{Path: "./data"}}
		if err := p.checkLocalWriters(t.Context(), nil); (err != nil) != tt.found {
			t.Errorf("%s: a copy gives the error %v", name, err)
		}
	}
}

func TestAnonymousVolumeOfDockerCompose(t *testing.T) {
	s := compose.Service{Key: "db", Spec: *specWithBuild("db")}
	s.Spec.Name = "shop_db"
	s.KeepImageVolumes([]string{"/data"})
	for name, tt := range map[string]struct {
		project, target string
		id              string
		answers         cannedLeader
		asks            bool
	}{
		"first deployment": {"shop", "/data", "", nil, true},
		"later deployment": {"shop", "/data", "existing", nil, false},
		"other project":    {"blog", "/data", "", nil, false},
		"other path":       {"shop", "/other", "", nil, false},
		"limited token":    {"shop", "/data", "", cannedLeader{"/can-i": `{}`}, false},
		"after down":       {"shop", "/data", "", cannedLeader{compose.AnonymousVolumes(&s.Spec)["/data"]: `{}`}, false},
	} {
		leader := withComposeContainer(tt.project, "exited", fmt.Sprintf(`{"Name":"%064d","Destination":%q}`, 1, tt.target))
		maps.Copy(leader, tt.answers)
		p := leader.submission(t, "")
		p.stack.Services = []compose.Service{s}
		plan := &Plan{}
		plan.Steps = []api.PlannedStep{{StackObject: api.StackObject{Name: s.Spec.Name, ID: tt.id}, Spec: &s.Spec}}
		p.askAboutAnonymousVolumes(t.Context(), plan)
		if (len(plan.Questions) > 0) != tt.asks {
			t.Errorf("%s: the questions are %v", name, plan.Questions)
		}
	}
}

func TestContainerThatReturnsAfterReboot(t *testing.T) {
	s := compose.Service{Key: "db", Spec: *specWithBuild("db")}
	s.Spec.Name = "shop_db"
	for name, tt := range map[string]struct {
		project, policy string
		id              string
		warns           bool
	}{
		"always":           {"shop", "always", "", true},
		"unless-stopped":   {"shop", "unless-stopped", "", false},
		"other project":    {"blog", "always", "", false},
		"later deployment": {"shop", "always", "existing", false},
	} {
		leader := withComposeContainer(tt.project, "exited", "")
		leader["/containers/1/json"] = fmt.Sprintf(`{"Id":"1","HostConfig":{"RestartPolicy":{"Name":%q}}}`, tt.policy)
		p := leader.submission(t, "")
		p.stack.Services = []compose.Service{s}
		plan := &Plan{}
		plan.Steps = []api.PlannedStep{{StackObject: api.StackObject{Name: s.Spec.Name, ID: tt.id}, Spec: &s.Spec}}
		p.warnOfReturningContainers(t.Context(), plan)
		warnings := strings.Join(plan.Warnings, "\n")
		if strings.Contains(warnings, "docker update --restart=no db-1") != tt.warns {
			t.Errorf("%s: the warnings are %q", name, warnings)
		}
	}
}
