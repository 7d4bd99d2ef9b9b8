package volumeapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

// A restore replaces only the data of the volumes that its request names.

// checkFurtherNames validates the volumes that a request names besides the volume that it restores into.
func checkFurtherNames(name string, r api.BackupRequest) error {
	if len(r.With) > 0 && cmp.Or(r.Source, name) != name {
		return control.Invalid("--to takes the backup of one volume: restore each volume with a separate command")
	}
	for i, other := range r.With {
		switch {
		case !validName(other):
			return control.Invalid("%.100q is not a volume name: give the volume names first, and then the TARGET", other)
		case other == name || slices.Contains(r.With[:i], other):
			return control.Invalid("volume %s is named twice", other)
		case slices.Contains(r.Exclude, other):
			return control.Invalid("--exclude %s: the command also names this volume to be restored", other)
		}
	}
	return nil
}

// refuseUnnamed returns the refusal for a group that has more data than the request names, with both ways to continue.
func (r *restorePlanner) refuseUnnamed() error {
	named := append([]string{r.volume.Name}, r.request.With...)
	var excluded []string
	for _, name := range r.request.Exclude {
		excluded = append(excluded, "--exclude", name)
	}
	whole := r.command(slices.Concat([]string{"--force"}, excluded, named, r.unnamed))
	var credentials string
	if r.request.Target.URL != "" {
		credentials = ". Repeat any options for the passphrase and the target's credentials"
	}
	return refuse(`the group of %s also has data in %s, which the command does not name, so nothing was restored. `+
		`To return the whole group to the backup, run "%s". %s%s`,
		strings.Join(named, ", "), strings.Join(r.unnamed, ", "), whole, r.adviceForNamedOnly(named), credentials)
}

// adviceForNamedOnly says how to get back the data of only the named volumes. If the rest of the group is on another node
// than the restore, --only would split the group, and no task could mount all of it.
func (r *restorePlanner) adviceForNamedOnly(named []string) string {
	staysElsewhere := slices.ContainsFunc(r.unnamed, func(name string) bool {
		o := r.survey.Volume(name)
		return o != nil && o.Home != "" && o.Home != r.nodeID
	})
	if !staysElsewhere {
		return fmt.Sprintf(`To restore only %s, which may then not match the other data, run "%s"`,
			strings.Join(named, ", "), r.command(append([]string{"--force", "--only"}, named...)))
	}
	name := r.volume.Name
	newName := name + "-restored"
	for n := 2; r.survey.Volume(newName) != nil; n++ {
		newName = fmt.Sprintf("%s-restored-%d", name, n)
	}
	return fmt.Sprintf(`To get only the data of %s, in a new volume, run "%s"`, name, r.command([]string{"--to", newName, name}))
}

// command returns a command that restores the requested backup with other arguments.
func (r *restorePlanner) command(args []string) string {
	words := append([]string{"shoal volume restore"}, args...)
	if url := r.request.Target.URL; url != "" {
		words = append(words, shellWord(url))
	}
	options := [][2]string{
		{"--backup", r.request.Snapshot},
		{"--node", r.request.Node},
		{"--s3-endpoint", r.request.Target.S3Endpoint},
	}
	for _, option := range options {
		if option[1] != "" {
			words = append(words, option[0], shellWord(option[1]))
		}
	}
	if r.request.Partial {
		words = append(words, "--partial")
	}
	return strings.Join(words, " ")
}

// shellWord quotes a word if a shell would split or expand it.
func shellWord(word string) string {
	if !strings.ContainsAny(word, " \t\n'\"`\\$&|;<>()*?[]{}#!") {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
