package matrix

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/internal/test/known"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// KnownPrefix begins the name of each cell in the list of known failures.
const KnownPrefix = "matrix/"

// Cell is one operation with one setting, or with one combination of settings.
type Cell struct {
	Operation, Setting string
	Story              story.Story
}

// Name returns OPERATION/SETTING.
func (c Cell) Name() string { return c.Operation + "/" + c.Setting }

// Check compares the result of the cell's story with the known failures. It returns nil if the result is as expected.
func (c Cell) Check(result story.Result, failures known.List) error {
	var err error
	if len(result.Violations) > 0 {
		err = errors.New(result.Violations[0].String())
	}
	return failures.Check(KnownPrefix+c.Name(), err)
}

// Cells returns the whole matrix, ordered by operation.
func Cells(failures known.List) []Cell {
	var cells []Cell
	for _, o := range operations {
		// A setting that cannot pass alone stays out of the combinations, where it would hide all other bugs.
		var compatible []string
		for _, s := range settings {
			cell := newCell(o, s.name, []string{s.name})
			cells = append(cells, cell)
			_, isKnown := failures[KnownPrefix+cell.Name()]
			_, isRefused := findRefusal(o.name, s.name)
			if !isKnown && !isRefused {
				compatible = append(compatible, s.name)
			}
		}
		for _, c := range combinations {
			isLeftOut := func(name string) bool { return slices.Contains(c.without, name) }
			cells = append(cells, newCell(o, c.name, slices.DeleteFunc(slices.Clone(compatible), isLeftOut)))
		}
	}
	for _, o := range questionOperations() {
		for _, name := range questionSettings {
			if isPlayedWith(o, name) {
				cells = append(cells, newCell(o, name, []string{name}))
			}
		}
	}
	return cells
}

func newCell(o operation, name string, settingNames []string) Cell {
	cluster := story.NewArgs("managers", 1, "workers", 1)
	if o.needsThreeManagers {
		cluster = story.NewArgs("managers", 3, "workers", 0)
	}
	steps := []story.Step{
		{Action: "cluster", Args: cluster},
		{Action: cellAction, Args: story.NewArgs("operation", o.name, "settings", strings.Join(settingNames, ","))},
	}
	return Cell{Operation: o.name, Setting: name, Story: story.Story{Seed: 1, Steps: steps}}
}

// Select returns the cells that match any pattern, or all cells if there is no pattern. A pattern is the name of a cell,
// an operation or a setting, and may have the wildcards of path.Match.
func Select(cells []Cell, patterns []string) ([]Cell, error) {
	if len(patterns) == 0 {
		return cells, nil
	}
	for _, pattern := range patterns {
		if !slices.ContainsFunc(cells, func(c Cell) bool { return c.matches(pattern) }) {
			operationNames, settingNames := axes(cells)
			return nil, fmt.Errorf("no cell matches %q: use OPERATION/SETTING, OPERATION or SETTING\noperations: %s\nsettings: %s",
				pattern, strings.Join(operationNames, " "), strings.Join(settingNames, " "))
		}
	}
	return slices.DeleteFunc(slices.Clone(cells), func(c Cell) bool { return !slices.ContainsFunc(patterns, c.matches) }), nil
}

func (c Cell) matches(pattern string) bool {
	return slices.ContainsFunc([]string{c.Name(), KnownPrefix + c.Name(), c.Operation, c.Setting}, func(name string) bool {
		isMatch, err := path.Match(pattern, name)
		return err == nil && isMatch
	})
}

// axes returns the operations and the settings of some cells, each name once.
func axes(cells []Cell) (operationNames, settingNames []string) {
	for _, c := range cells {
		if !slices.Contains(operationNames, c.Operation) {
			operationNames = append(operationNames, c.Operation)
		}
		if !slices.Contains(settingNames, c.Setting) {
			settingNames = append(settingNames, c.Setting)
		}
	}
	return operationNames, settingNames
}

// Sample returns the names of a few random cells, among which each operation and each setting occurs. It leaves out the
// questions, which have only a few settings.
func Sample(cells []Cell, seed uint64) []string {
	operationNames, settingNames := axes(cells)
	operationNames = slices.DeleteFunc(operationNames, func(name string) bool { return strings.HasPrefix(name, questionPrefix) })
	random := rand.New(rand.NewPCG(seed, 0))
	rows := random.Perm(len(operationNames))
	columns := random.Perm(len(settingNames))
	var names []string
	for i := range max(len(rows), len(columns)) {
		cell := Cell{Operation: operationNames[rows[i%len(rows)]], Setting: settingNames[columns[i%len(columns)]]}
		names = append(names, cell.Name())
	}
	return names
}
