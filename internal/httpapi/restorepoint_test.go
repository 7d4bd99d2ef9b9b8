package httpapi

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestWhichChangesAskForARestorePoint(t *testing.T) {
	service := func(name, image, mount string) string {
		return fmt.Sprintf("%s: {image: %s, %s, volumes: [%s]}, ", name, image, idle, mount)
	}
	const data = "'data:/data'"
	web, cache := service("web", "wiki", data), service("cache", "cache", "")
	for name, c := range map[string]struct {
		services                       string
		isDown, upSaves, rollbackSaves bool
	}{
		"a new image":                 {services: service("web", "other", data) + cache, upSaves: true, rollbackSaves: true},
		"a rename":                    {services: service("app", "wiki", data) + cache},
		"a rename with a new image":   {services: service("app", "other", data) + cache, upSaves: true, rollbackSaves: true},
		"the same after down":         {services: service("app", "other", data), isDown: true, upSaves: true},
		"the same without a mount":    {services: web + service("app", "other", ""), upSaves: true, rollbackSaves: true},
		"a new writer":                {services: web + cache + service("app", "other", data), upSaves: true},
		"a new mount":                 {services: web + service("cache", "cache", data), upSaves: true},
		"a new writer with the image": {services: web + cache + service("app", "wiki", data)},
		"a new reader":                {services: web + cache + service("app", "other", "'data:/data:ro'")},
		"a new service with new data": {services: web + cache + service("app", "other", "'more:/data'")},
	} {
		t.Run(name, func(t *testing.T) {
			u := newWikiUser(t)
			u.registry.pushed.Store(1)
			run := func(command string, wantsPoint bool) {
				t.Helper()
				u.recorder.take()
				u.run("wiki", command, 0)
				hasAsked := slices.ContainsFunc(u.recorder.take(), func(w write) bool { return strings.HasSuffix(w.path, "/restore-points") })
				if hasAsked != wantsPoint {
					t.Errorf("%s has asked for a point: %t", command, hasAsked)
				}
			}
			if c.isDown {
				run("down", false)
			}
			u.write("wiki/compose.yaml", "{services: {"+c.services+"}, volumes: {data: {}, more: {}}}")
			run("up --remove-orphans", c.upSaves)
			if c.isDown {
				run("down", false)
				run("up", false)
				run("down", false)
				u.write("wiki/compose.yaml", "{services: {"+web+"}, volumes: {data: {}}}")
				run("up", true)
			} else {
				run("stack rollback wiki", c.rollbackSaves)
			}
		})
	}
}
