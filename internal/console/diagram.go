package console

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// The diagram of a stack has three columns: addresses, services and volumes. Lines run only in the gaps between the
// columns, so no line crosses a box. The sizes are in SVG units.
const (
	boxWidth, boxHeight = 220, 46
	diagramRow          = 58
	diagramTop          = 28
	addressColumn       = 0
	serviceColumn       = 320
	volumeColumn        = 720
	maxBoxText          = 25
)

type diagram struct {
	Boxes  []diagramBox
	Lines  []diagramLine
	Height int
}

type diagramBox struct {
	X, Y         int
	Name, Detail string
	Icon, Link   string
	Color        api.Condition
	// Description has the box's connections as text, for tooltips and screen readers.
	Description string
}

// Label returns as much of the name as fits into the box.
func (b diagramBox) Label() string { return abbreviate(b.Name, maxBoxText) }

type diagramLine struct {
	Path         string
	IsDependency bool
}

// drawStack lays out the diagram of a stack. dependencies is keyed by service name.
func drawStack(services []serviceRow, dependencies map[string][]string, routes []api.HTTPRoute, volumes []api.VolumeStatus) diagram {
	d := diagram{Height: diagramTop}
	serviceBoxes, volumeBoxes := map[string]diagramBox{}, map[string]diagramBox{}
	for _, s := range dependentsFirst(services, dependencies) {
		top := d.Height
		box := d.place(serviceBox(s, dependencies[s.Name]), serviceColumn, top)
		serviceBoxes[s.Name] = box
		for i, a := range s.Links[:min(len(s.Links), fewNames)] {
			d.connect(d.place(addressBox(a, s, routes), addressColumn, top+i*diagramRow), box)
		}
		for _, volume := range volumes {
			if !slices.Contains(volume.Services, s.Name) {
				continue
			}
			if _, placed := volumeBoxes[volume.Name]; !placed {
				volumeBoxes[volume.Name] = d.place(volumeBox(volume), volumeColumn, top)
				top += diagramRow
			}
			d.connect(box, volumeBoxes[volume.Name])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(serviceBoxes)) {
		for _, needed := range dependencies[name] {
			if to, ok := serviceBoxes[needed]; ok {
				d.connectDependency(serviceBoxes[name], to)
			}
		}
	}
	return d
}

// dependentsFirst sorts services so that each one stands above the services that it depends on.
func dependentsFirst(services []serviceRow, dependencies map[string][]string) []serviceRow {
	height := map[string]int{}
	for range services { // No chain without a cycle is longer than the list.
		for _, s := range services {
			for _, needed := range dependencies[s.Name] {
				height[s.Name] = max(height[s.Name], height[needed]+1)
			}
		}
	}
	return slices.SortedStableFunc(slices.Values(services), func(a, b serviceRow) int {
		return cmp.Or(cmp.Compare(height[b.Name], height[a.Name]), cmp.Compare(len(b.Links), len(a.Links)))
	})
}

func (d *diagram) place(box diagramBox, x, y int) diagramBox {
	box.X, box.Y = x, y
	d.Boxes = append(d.Boxes, box)
	d.Height = max(d.Height, y+diagramRow)
	return box
}

func (d *diagram) connect(from, to diagramBox) {
	x, fromY, toY := from.X+boxWidth, from.Y+boxHeight/2, to.Y+boxHeight/2
	middle := (x + to.X) / 2
	d.Lines = append(d.Lines, diagramLine{Path: fmt.Sprintf("M%d %dC%d %d %d %d %d %d", x, fromY, middle, fromY, middle, toY, to.X, toY)})
}

// connectDependency draws an arc to the right of the services. Longer arcs are wider, so that they stay apart.
func (d *diagram) connectDependency(from, to diagramBox) {
	const inset = 11
	x, fromY, toY := from.X+boxWidth, from.Y+boxHeight-inset, to.Y+inset
	right := x + min(28+max(toY-fromY, fromY-toY)/2, volumeColumn-x)
	path := fmt.Sprintf("M%d %dC%d %d %d %d %d %d", x, fromY, right, fromY, right, toY, x, toY)
	d.Lines = append(d.Lines, diagramLine{Path: path, IsDependency: true})
}

func serviceBox(s serviceRow, dependencies []string) diagramBox {
	box := diagramBox{
		Name: strings.TrimPrefix(s.Name, s.Stack+"_"), Detail: s.Health, Icon: "registries", Color: s.Color(),
		Link: "services/" + url.PathEscape(s.Name), Description: "Service " + s.Name + ": " + s.Health,
	}
	if s.Idle == "" {
		box.Detail += fmt.Sprintf(" · %d/%d", s.Running, s.Desired)
	}
	if len(dependencies) > 0 {
		box.Description += ", depends on " + strings.Join(dependencies, ", ")
	}
	return box
}

func addressBox(a address, s serviceRow, routes []api.HTTPRoute) diagramBox {
	box := diagramBox{Name: a.Text, Detail: "published port", Icon: "networks", Color: s.Color(), Link: a.URL}
	if slices.Contains(s.Addresses, a.URL) {
		scheme, _, _ := strings.Cut(a.URL, ":")
		box.Detail, box.Icon = strings.ToUpper(scheme)+" route", "routes"
	}
	host, _, _ := strings.Cut(a.Text, "/")
	for _, route := range routes {
		if route.Service != s.Name || !strings.Contains(route.Rule, "`"+host+"`") {
			continue
		}
		if c := newRouteRow(route, time.Now()).Condition; health.NeedsAttention(c) && health.Worse(c, box.Color) {
			box.Color, box.Detail, box.Link = c, "route needs attention", "routes"
		}
	}
	box.Description = a.Text + " of " + s.Name + ": " + box.Detail
	return box
}

func volumeBox(v api.VolumeStatus) diagramBox {
	return diagramBox{
		Name: v.Name, Detail: abbreviate(v.State+" · "+cmp.Or(v.Node, "each node"), maxBoxText), Icon: "volumes",
		Color:       health.OfVolume(v, time.Now()),
		Link:        "volumes/" + url.PathEscape(v.Name),
		Description: "Volume " + v.Name + " of " + strings.Join(v.Services, ", ") + ": " + v.State,
	}
}
