package compose

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"shoal/service/compose/projectdir"
)

// A folder in which "docker compose up" has run has data in its directories. As project files, that data would seem to
// work until a task moves to another node, which has only the first upload. A volume would start without the data. So
// the user has to choose.

// pathWriter is a mount of a relative path with write access.
type pathWriter struct{ service, target string }

// refuseLocalData returns an error if a path that the cluster does not have yet seems to hold the data of a container.
func (a *attacher) refuseLocalData(p *projectPath) error {
	mayBeData := slices.Contains([]projectdir.Content{projectdir.Folder, projectdir.Unreadable, projectdir.File}, p.content)
	if p.chosen || !p.written || !mayBeData || len(a.users[p.name]) == 0 {
		return nil
	}
	var search projectdir.DataSearch
	for _, w := range p.writers {
		search.Hint = max(search.Hint, projectdir.DataHint(p.name, w.target))
	}
	for _, other := range a.paths {
		if other != p {
			search.Without = append(search.Without, other.local)
		}
	}
	found := a.projectDir().UntrackedData(p.local, search)
	if found == "" {
		return nil
	}
	others := fmt.Sprintf("  - to send it as project files, add %s: what containers write then stays on one node, "+
		"and a task that moves gets the old content\n  - if containers only read it, mount it with :ro", p.choice(asFiles))
	if p.content == projectdir.File {
		return fmt.Errorf("%s looks like a database that git does not track, and only a directory can become a volume. Choose one:\n"+
			"  - to keep the data in a volume, move the file into a directory, and mount that directory\n%s", p.name, others)
	}
	example := cleanPathName(p.name + "/" + filepath.ToSlash(strings.TrimPrefix(found, p.local)))
	return fmt.Errorf("%s seems to hold data: containers can write to it, and git does not track %s. Choose one:\n"+
		"  - to keep the data in a volume, add %s. The volume does not get the local content. To copy it, stop the local containers, and run:\n%s%s",
		p.name, example, p.choice(asVolume), a.importCommands(p), others)
}

// importCommands returns the commands that copy the local content of a path into its volume.
func (a *attacher) importCommands(p *projectPath) string {
	w := p.writers[0]
	name := scope(a.stack, a.out.KeyOf(w.service))
	return fmt.Sprintf("      shoal up --no-deps --scale %s=0 %[1]s\n", w.service) +
		fmt.Sprintf("      sudo tar cf - --numeric-owner -C %q . | shoal run --like %s -i -u 0 --entrypoint tar -- xf - -C %q\n", p.local, name, w.target) +
		fmt.Sprintf("      shoal up --scale %s=1\n", w.service)
}
