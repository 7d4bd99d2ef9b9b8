package compose

import (
	"errors"
	"fmt"
	"path"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/docker/docker/api/types/mount"
)

// RunMount converts a value of "compose run --volume". A volume that the project declares gets its name and options in the
// stack. The source of a bind mount stays as it is written.
func (p *Project) RunMount(stack, text string) (mount.Mount, error) {
	v, err := format.ParseVolume(text)
	if err != nil {
		return mount.Mount{}, err
	}
	c := converter{Project: p, stack: stack}
	m := mount.Mount{Type: mount.Type(v.Type), Source: v.Source, Target: v.Target, ReadOnly: v.ReadOnly}
	switch _, isDeclared := p.model.Volumes[v.Source]; {
	case !path.IsAbs(v.Target):
		return m, errors.New("must be [SOURCE:]TARGET[:ro], with an absolute path as TARGET")
	case m.Type == mount.TypeBind:
		return c.bind("", v, m)
	case !isDeclared:
		return m, nil
	case c.relativeSource(v) != "":
		return m, fmt.Errorf("volume %s stands for the directory %s: mount it in the Compose file", v.Source, c.relativeSource(v))
	}
	return c.volume("volumes."+v.Source, v, m)
}
