package policy

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/vm"
)

const (
	maxExpr  = 4096 // bytes of a condition
	maxNodes = 1000 // of its syntax tree
	maxSteps = 100_000
	// Functions that conditions call without knowing: nobody can write these names.
	stepName = "next step" // counts the steps of loops
	textName = "as text"   // of a value such as mount.TypeBind
)

var errSteps = fmt.Errorf("it takes more than %d steps", maxSteps)

// values are what a condition can refer to. stack is one of the names of the subject's stack.
func values(s Subject, stack string) map[string]any {
	spec := swarm.ServiceSpec{}
	if s.Spec != nil {
		spec = *s.Spec
	}
	steps := 0
	out := map[string]any{
		"spec": spec, "stack": stack, "preview": s.Stack.IsPreview(), "image": ImageName(s.Image),
		stepName: func() (bool, error) {
			if steps++; steps > maxSteps {
				return false, errSteps
			}
			return true, nil
		},
		textName: func(v any) string {
			if v == nil {
				return ""
			}
			return fmt.Sprint(v)
		},
	}
	addLists(out, reflect.TypeFor[swarm.ServiceSpec]())
	return out
}

// addLists adds a function for each type of list and map in t. It returns its argument or, instead
// of nil, an empty one: nil has no length, and loops over it fail.
func addLists(out map[string]any, t reflect.Type) {
	switch t.Kind() {
	case reflect.Struct:
		for i := range t.NumField() {
			addLists(out, t.Field(i).Type)
		}
	case reflect.Pointer:
		addLists(out, t.Elem())
	case reflect.Slice, reflect.Map:
		if out[listName(t)] != nil {
			return
		}
		f := reflect.FuncOf([]reflect.Type{reflect.TypeFor[any]()}, []reflect.Type{t}, false)
		out[listName(t)] = reflect.MakeFunc(f, func(args []reflect.Value) []reflect.Value {
			if args[0].IsNil() {
				return []reflect.Value{reflect.Zero(t)}
			}
			return []reflect.Value{args[0].Elem()}
		}).Interface()
		addLists(out, t.Elem())
	}
}

func listName(t reflect.Type) string { return "as " + t.String() }

// compile returns a condition, or an error with the position in the text.
func compile(text string) (*vm.Program, error) {
	if strings.TrimSpace(text) == "" || len(text) > maxExpr {
		return nil, fmt.Errorf("must have 1 to %d bytes", maxExpr)
	}
	env := values(Subject{}, "")
	p, err := expr.Compile(text, expr.Env(env), expr.AsBool(), expr.MaxNodes(maxNodes), expr.Patch(lenient{env}), expr.Patch(counted{}))
	var at *file.Error
	if errors.As(err, &at) {
		return nil, fmt.Errorf("line %d, column %d: %s", at.Line, at.Column+1, plain(at.Message))
	}
	if err != nil {
		return nil, errors.New(plain(err.Error()))
	}
	return p, nil
}

// meets evaluates a condition. A preview has to meet it under its own name and under that of its real stack.
func meets(text string, s Subject) (bool, error) {
	p, err := compile(text)
	if err != nil {
		return false, err
	}
	for _, stack := range s.Stack.Names() {
		if ok, err := evaluate(p, values(s, stack)); !ok {
			return false, err
		}
	}
	return true, nil
}

func evaluate(p *vm.Program, env map[string]any) (bool, error) {
	out, err := expr.Run(p, env)
	if err != nil {
		var at *file.Error
		if errors.As(err, &at) {
			err = errors.New(plain(at.Message))
		}
		if strings.HasPrefix(err.Error(), "interface conversion: ") {
			err = errors.New("the service does not set it")
		}
		return false, err
	}
	ok, _ := out.(bool)
	return ok, nil
}

// lenient makes fields of what a spec leaves out nil. Otherwise
// spec.TaskTemplate.Resources.Limits would be an error for services without Resources. Lists that
// are left out are empty. And it makes text of Docker's own types, which could not be compared with any.
type lenient struct{ env map[string]any }

// Visit implements ast.Visitor.
func (l lenient) Visit(node *ast.Node) {
	m, ok := (*node).(*ast.MemberNode)
	if !ok || m.Optional || m.Method {
		return
	}
	m.Optional = true
	var field ast.Node = &ast.ChainNode{Node: m}
	as := ""
	switch t := m.Type(); {
	case t == nil:
	case t.Kind() == reflect.String && t != reflect.TypeFor[string]():
		as = textName
	case l.env[listName(t)] != nil:
		as = listName(t)
	}
	if as != "" {
		field = &ast.CallNode{Callee: &ast.IdentifierNode{Value: as}, Arguments: []ast.Node{field}}
	}
	ast.Patch(node, field)
}

// counted makes each step of a loop count, since loops in loops over a long spec could
// keep the leader busy.
type counted struct{}

// Visit implements ast.Visitor.
func (counted) Visit(node *ast.Node) {
	p, ok := (*node).(*ast.PredicateNode)
	if !ok {
		return
	}
	if c, ok := p.Node.(*ast.ConditionalNode); ok {
		if call, ok := c.Cond.(*ast.CallNode); ok {
			if f, ok := call.Callee.(*ast.IdentifierNode); ok && f.Value == stepName {
				return
			}
		}
	}
	p.Node = &ast.ConditionalNode{Cond: &ast.CallNode{Callee: &ast.IdentifierNode{Value: stepName}}, Exp1: p.Node, Exp2: &ast.NilNode{}}
}
