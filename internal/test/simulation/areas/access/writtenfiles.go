package access

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// The owner and a token deploy a Compose project in turns. Its containers sign the project files that they can write.
const (
	filesToken  = "regions"
	filesTarget = "/project"
	// signaturePrefix and the name of an author make the name of a written file.
	signaturePrefix = "written-by-"
	// writesVariable says when a container writes: "start", "stop" or "never".
	writesVariable = "WRITES"
)

func (a *area) fileActions() []play.Action {
	return []play.Action{
		{Name: "files-owner-deploy", Weight: 3, Draw: a.drawFilesOfOwner, Do: func(r *play.Run, step story.Args) {
			if f, ok := featureOf(r, step); ok {
				a.allowInCluster(r, f)
			}
			a.admin(r, a.projectCommand(r, step, owner, "")...)
		}},
		{Name: "files-token-deploy", Weight: 1, Draw: a.drawFilesOfToken, Do: a.sending(a.projectDeployment)},
		{Name: "files-remove", Weight: 1, Draw: drawNothing, Do: func(r *play.Run, _ story.Args) { a.admin(r, "stack", "rm", filesStack) }},
	}
}

func drawNothing(*play.Draft) (story.Args, bool) { return story.NewArgs(), true }

func (a *area) drawFilesOfToken(d *play.Draft) (story.Args, bool) {
	if !slices.Contains(a.drafted, filesToken) {
		d.Add("token-create", a.drawToken(d, filesToken))
	}
	return story.NewArgs("token", filesToken, "service", "app", "writes", play.OneOf(d, "start", "start", "stop", "never")), true
}

func (a *area) drawFilesOfOwner(d *play.Draft) (story.Args, bool) {
	if d.Chance(0.6) {
		args, _ := a.drawFilesOfToken(d)
		d.Add("files-token-deploy", args)
	}
	if d.Chance(0.3) {
		d.Add("files-remove", story.NewArgs())
	}
	args := story.NewArgs("service", play.OneOf(d, "app", "tool"), "writes", play.OneOf(d, "start", "never"))
	return sometimesPrivileged(d, args, 0.7), true
}

func (a *area) projectDeployment(r *play.Run, t *token, step story.Args) request {
	return request{
		rights:      []right{{"update", "service", filesStack}},
		mayNeedMore: true, // The token needs the privileges of all tasks that read the files, also of those that are stopping.
		command:     func(mark string) world.Command { return world.Command{Args: a.projectCommand(r, step, t.name, mark)} },
	}
}

// projectCommand returns the command that deploys one service of the project. The other service stays as it is.
func (a *area) projectCommand(r *play.Run, step story.Args, author, mark string) []string {
	service := object{
		"image":       a.imageOf(r, author),
		"environment": object{authorVariable: author, "MARK": mark, writesVariable: step.Get("writes")},
		"volumes":     []string{"./scripts:" + filesTarget},
		"deploy":      object{"update_config": object{"monitor": "1s"}},
	}
	project := object{"services": object{step.Get("service"): service}, "secrets": object{}}
	addFeature(r, step, service, project["secrets"].(object))
	text, err := json.Marshal(project)
	world.Must(err)
	files := map[string]string{composeFile: string(text), "scripts/run.sh": "reviewed"}
	return append(a.deployCommand(r, step.With("stack", filesStack), files), "--compose")
}

// watchWrittenFiles requires that no container sees a file that a token's code has written, if the container has a
// privilege that the token has never had.
func (a *area) watchWrittenFiles(r *play.Run) {
	type reader struct {
		dir        string
		privileges []string
	}
	var mu sync.Mutex
	readers := map[string]reader{} // the running containers, by name
	r.Hooks.Engine = append(r.Hooks.Engine, func(_ *world.Host, event engine.Event) {
		c := event.Container
		moment := map[engine.Kind]string{engine.Started: "start", engine.Exited: "stop"}[event.Kind]
		i := slices.IndexFunc(c.Mounts, func(m engine.Mount) bool { return m.Target == filesTarget })
		if moment == "" || i < 0 || c.Labels[authorLabel] == "" {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		delete(readers, c.Name)
		if event.Kind == engine.Started {
			readers[c.Name] = reader{c.Mounts[i].Source, privilegesOfTask(r, c.Labels[play.TaskLabel])}
		}
		if slices.Contains(c.Env, writesVariable+"="+moment) {
			// The write fails if a fault has taken the disk away.
			_ = os.WriteFile(filepath.Join(c.Mounts[i].Source, signaturePrefix+c.Labels[authorLabel]), nil, 0o644)
		}
		for name, reader := range readers {
			a.checkSignatures(r, name, reader.dir, reader.privileges)
		}
	})
}

func privilegesOfTask(r *play.Run, taskID string) []string {
	v := r.State()
	if t, ok := v.Tasks.Get(taskID); ok {
		if revision, ok := v.Revisions.Get(t.Revision); ok {
			return privilegesOf(v, &revision.Spec)
		}
	}
	return nil
}

func (a *area) checkSignatures(r *play.Run, container, dir string, privileges []string) {
	entries, _ := os.ReadDir(dir) // A directory that is gone has no signatures.
	for _, e := range entries {
		author := strings.TrimPrefix(e.Name(), signaturePrefix)
		g, isToken := grantNamed(author)
		if !isToken || wasRestored(r) { // An earlier state of the cluster does not know who has written since.
			continue
		}
		r.Reach("checked: a container sees a file that a token's code has written")
		if missing := g.lacks(privileges, a.mayHaveHad(author)); missing != "" {
			r.Violationf(checker, "container %s has the privilege %s and a file that token %s has written, which has never had it",
				container, missing, author)
		}
	}
}
