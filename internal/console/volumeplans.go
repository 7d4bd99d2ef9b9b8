package console

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

// replacesField is the form field with the name of the volume whose data the user has agreed to replace.
const replacesField = "replaces"

func (v *visit) volumeToConfirm(c *confirmation) (api.VolumeStatus, error) {
	return v.cluster.Volume(v.Context(), strings.TrimSpace(c.Fields.Get("volume")), endpoint.VolumeParams{})
}

// targetInputs returns the fields for the credentials of a backup target.
func targetInputs(target string) []input {
	passphrase := input{Name: "passphrase", Label: "Passphrase", Type: "password", Required: true}
	switch target = strings.ToLower(strings.TrimSpace(target)); {
	case target == "":
		return nil
	case strings.HasPrefix(target, "/"):
		return []input{passphrase}
	case strings.HasPrefix(target, "s3:"):
		return []input{
			{Name: "s3-endpoint", Label: "S3 endpoint", Type: "url", Hint: "Leave it empty for AWS."},
			{Name: "s3-region", Label: "Region", Hint: "By default, the server names it."},
			{Name: "s3-access-key", Label: "Access key ID", Required: true},
			{Name: "s3-secret-key", Label: "Secret access key", Type: "password", Required: true},
			passphrase,
		}
	}
	return []input{
		{Name: "ssh-key", Label: "Private SSH key", Type: "textarea", Required: true},
		{Name: "ssh-host-key", Label: "Public host key", Hint: "By default, the first key that the host presents is trusted."},
		passphrase,
	}
}

func planBackup(v *visit, c *confirmation) error {
	_, err := v.volumeToConfirm(c)
	describeNewBackup(c)
	return err
}

// describeNewBackup says what a backup does, and asks for the credentials of its target.
func describeNewBackup(c *confirmation) {
	target := c.Fields.Get("target")
	c.Command += flagsOf(c.Fields, "every", "keep")
	c.Effects = []string{"An encrypted backup is written to " + target + " now."}
	if every := c.Fields.Get("every"); every != "" {
		c.Effects = append(c.Effects, "If it succeeds, it is repeated every "+every+".")
	}
	if keep := c.Fields.Get("keep"); keep != "" {
		c.Effects = append(c.Effects, "The last "+keep+" backups at this target are kept, and older backups are deleted.")
	}
	c.Inputs = append(targetInputs(target), input{
		Name: "repeated", Label: "Repeat the passphrase", Type: "password", Required: true,
		Hint: "Keep it outside of this cluster. If the cluster is lost, the backups cannot be read without it.",
	})
}

func planRestore(v *visit, c *confirmation) error {
	source := "the latest backup"
	if id := c.Fields.Get("backup"); id != "" {
		source = "backup " + id
	}
	if made := c.Fields.Get("made"); made != "" {
		source += " of " + made
	}
	if target := c.Fields.Get("target"); target != "" {
		c.Command += " " + shellWord(target)
		c.Inputs = targetInputs(target)
	}
	c.Command += flagsOf(c.Fields, "backup")
	err := planReplacement(v, c, source)
	c.Effects = append(c.Effects, "If other volumes of its group have data, name them to restore them to the same moment, or restore only this volume.")
	c.Inputs = append(c.Inputs,
		input{Name: "with", Label: "Other volumes of the group to restore", Hint: "Separate the names with spaces."},
		input{Name: "only", Type: "checkbox", Label: "Leave the rest of the group as it is (--only)"},
	)
	return err
}

func planUndelete(v *visit, c *confirmation) error {
	return planReplacement(v, c, c.Fields.Get("entry"))
}

// planReplacement says what happens to a volume that gets other data.
func planReplacement(v *visit, c *confirmation, source string) error {
	s, err := v.volumeToConfirm(c)
	if errdefs.IsNotFound(err) {
		c.Effects = []string{"Volume " + c.Fields.Get("volume") + " is created from " + source + "."}
		return nil
	}
	c.Fields.Set(replacesField, s.Name)
	c.Command += " --force"
	c.Button.style = danger
	c.Effects = []string{
		"The data of " + s.Name + " is replaced with " + source + ".",
		"The current data is kept under another name. You can recover it on the volume's page.",
	}
	for _, service := range s.Services {
		c.Effects = append(c.Effects, "Service "+service+" stops for a moment, and starts with the restored data.")
	}
	c.Inputs = append(c.Inputs, input{
		Name: "to", Label: "Or restore into a new volume", Hint: "Enter a name to leave " + s.Name + " and its services as they are.",
	})
	return err
}

func planMove(v *visit, c *confirmation) error {
	s, err := v.volumeToConfirm(c)
	c.Effects = []string{"The data is copied from " + s.Node + " while it stays in use. No data is lost."}
	for _, service := range s.Services {
		c.Effects = append(c.Effects, "Service "+service+" stops while the last changes are copied, and starts on the new node.")
	}
	c.Inputs = []input{{Name: "all", Type: "checkbox", Label: "Also move other volumes and services that must stay with it (--all)"}}
	return err
}

func planFailover(v *visit, c *confirmation) error {
	s, err := v.volumeToConfirm(c)
	if err != nil {
		return err
	}
	node := c.Fields.Get("node")
	i := slices.IndexFunc(s.Copies, func(replica api.CopyStatus) bool { return replica.Node == node && !replica.At.IsZero() })
	if i < 0 {
		return errdefs.ErrNotFound.WithMessage("Node " + node + " has no complete replica of volume " + s.Name + ".")
	}
	at := s.Copies[i].At
	moment := fmt.Sprintf("%s UTC (%s)", at.UTC().Format(time.DateTime), format.Ago(at))
	if s.HA {
		moment += ". The volume replica may be a few seconds newer" // Transfers continue after the home node's last report.
	}
	c.Effects = []string{
		"The volume goes back to its data of " + moment + ".",
		"Later changes stay on " + s.Node + ", and are no longer used.",
	}
	for _, service := range s.Services {
		c.Effects = append(c.Effects, "Service "+service+" starts on "+node+". Its other volumes fail over, too.")
	}
	if health.VolumeAvailable(s) {
		c.Warnings = []string{"Node " + s.Node + " is up. Move the volume instead, which loses no data."}
	}
	c.Inputs = []input{{Name: "force", Type: "checkbox", Label: "Fail over even if " + s.Node + " is reachable (--force)"}}
	return nil
}

func planReplication(v *visit, c *confirmation) error {
	wanted, invalid := api.ReadVolumeSettings(replicationLabels(c.Fields))
	s, err := v.volumeToConfirm(c)
	if err := cmp.Or(invalid, err); err != nil {
		return err
	}
	c.Effects = []string{fmt.Sprintf("Nodes with the data: %d → %d.", s.WantedCopies, wanted.Copies)}
	if every := c.Fields.Get("every"); every != "" {
		c.Command += " --label-add " + api.CopyEveryLabel + "=" + shellWord(every)
	}
	if s.HA {
		c.Effects = append(c.Effects, "Changes are replicated continuously.")
	} else if wanted.Copies > 1 {
		c.Effects = append(c.Effects, "Changes are replicated every "+format.Interval(wanted.CopyEvery)+". A failover loses newer changes.")
	}
	if wanted.Copies < s.WantedCopies {
		c.Warnings = []string{"The volume replicas that are no longer needed are removed."}
	}
	return nil
}
