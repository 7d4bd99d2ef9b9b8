package forecast

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// forecast returns the worst outcome for the stack. Its text also names the other nodes whose loss does harm.
func (s *stack) forecast(v *store.View) endpoint.Forecast {
	slices.SortFunc(s.checked, func(a, b endpoint.Forecast) int { return compareHarm(b, a) })
	var f endpoint.Forecast
	if len(s.checked) > 0 {
		f = s.checked[0]
	}
	f.Name, f.Unchecked = s.name, s.unchecked()
	if f.Node == "" {
		f.Level, f.Text = endpoint.LevelOK, "no forecast: the leader had no time to check the nodes of this stack"
		return f
	}
	parts := []string{describeHarm(f)}
	if names := s.dependents(v, f.Down); len(names) > 0 {
		parts = append(parts, list(names)+" would be without a dependency")
	}
	parts = append(parts, describeOtherOutages(s.checked[1:])...)
	if len(s.notRunning) > 0 {
		parts = append(parts, "not running now: "+list(s.notRunning))
	}
	if f.Unchecked > 0 {
		parts = append(parts, "the leader had no time to check "+count(f.Unchecked, "other node"))
	}
	f.Text = strings.Join(parts, "; ")
	return f
}

// describeHarm says which services and which data the loss of a node would cost.
func describeHarm(f endpoint.Forecast) string {
	return strings.Join(append([]string{describeOutage(f)}, describeLosses(f.Losses)...), "; ")
}

func describeOutage(f endpoint.Forecast) string {
	text := "if " + f.Node + " dies, "
	if f.LosesQuorum {
		text += "the cluster would have no leader, and "
	}
	switch {
	case f.StaysDown:
		return text + list(f.Down) + " would stay down"
	case f.Downtime > 0:
		text += list(f.Down) + " would be down for about " + roughly(f.Downtime, math.Round)
	default:
		text += "no service would go down"
	}
	if f.MissingReplicas > 0 {
		text += "; " + count(f.MissingReplicas, "replica") + " would not be replaced"
	}
	return text
}

// describeOtherOutages describes the first outages and data losses among some forecasts, and only names the nodes of the rest.
func describeOtherOutages(others []endpoint.Forecast) (parts []string) {
	const most = 2
	var nodes []string
	for _, f := range others {
		switch {
		case len(f.Down) == 0 && len(f.Losses) == 0:
		case len(parts) < most:
			parts = append(parts, describeHarm(f))
		default:
			nodes = append(nodes, f.Node)
		}
	}
	if len(nodes) > 0 {
		parts = append(parts, "other nodes whose loss causes an outage or data loss: "+strings.Join(nodes, ", "))
	}
	return parts
}

func describeLosses(losses []endpoint.DataLoss) (parts []string) {
	var whole, backedUp, recent []string
	var longestBackedUp, longest time.Duration
	for _, loss := range losses {
		switch {
		case loss.All && loss.Writes == 0:
			whole = append(whole, loss.Data)
		case loss.All:
			backedUp = append(backedUp, loss.Data)
			longestBackedUp = max(longestBackedUp, loss.Writes)
		default:
			recent = append(recent, loss.Data)
			longest = max(longest, loss.Writes)
		}
	}
	if len(whole) > 0 {
		parts = append(parts, list(whole)+" would lose all data that is not in a backup")
	}
	if len(backedUp) > 0 {
		parts = append(parts, list(backedUp)+" would need a restore from the continuous backup, and lose up to "+
			roughly(longestBackedUp, math.Ceil)+" of writes if its target survives")
	}
	if len(recent) > 0 {
		parts = append(parts, list(recent)+" would lose up to "+roughly(longest, math.Ceil)+" of writes")
	}
	return parts
}

func describeData(u *volumes.Use) string {
	if u.IsHostPath() {
		return "host path " + u.HostPath
	}
	return "volume " + u.Name
}

func nameVolumes(names []string) string {
	return format.Plural(len(names), "volume") + " " + list(names)
}

func count(n int, noun string) string { return fmt.Sprint(n, " ", format.Plural(n, noun)) }

// list joins a few names, and counts the others.
func list(names []string) string {
	const most = 3
	switch last := len(names) - 1; {
	case last == 0:
		return names[0]
	case last <= most:
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}

func roughly(d time.Duration, round func(float64) float64) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", math.Ceil(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", round(d.Minutes()))
	}
	return fmt.Sprintf("%.0f h", round(d.Hours()))
}
