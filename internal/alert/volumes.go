package alert

import (
	"time"

	"shoal/internal/api"
)

func (f facts) ofVolume(v api.VolumeStatus) (all []condition) {
	inspect := "volume inspect --pretty " + v.Name
	all = f.ofBackups(v)
	for _, c := range v.Copies {
		if c.Problem != "" {
			all = append(all, condition{Alert: alert(kindCopy, v.Name, "volume "+v.Name+" cannot be copied to "+c.Node, c.Problem, inspect), grace: copyGrace})
			break
		}
	}
	switch at := v.FailedOverAt; {
	case v.Operation != nil && v.Problem != "":
		all = append(all, condition{Alert: alert(kindFailover, v.Name, "the data of volume "+v.Name+" does not arrive on "+v.Node, v.Problem, inspect), grace: nodeGrace})
	case !at.IsZero() && (len(v.Former) > 0 || f.now.Sub(at) < failoverShown): // while a node has data that nobody has looked at
		c := condition{Alert: alert(kindFailover, v.Name, "volume "+v.Name+" has failed over to "+v.Node, v.Notice, inspect), happened: at}
		c.Occasion, c.lingers = at.UTC().Format(time.RFC3339Nano), f.now.Sub(at) >= failoverShown
		all = append(all, c)
	}
	return all
}
