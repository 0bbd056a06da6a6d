package porcupine

import (
	"bytes"
	"fmt"
	"math/rand"
	"reflect"
	"strings"
	"testing"
)

func TestADeadEndIsLegalUpToItsStuckOperation(t *testing.T) {
	for seed := int64(0); seed < *seeds/10; seed++ {
		operations := randomHistory(rand.New(rand.NewSource(seed)))
		for name, model := range equivalentModels {
			result, info := CheckOperationsVerbose(model, operations, 0)
			ends, err := info.explainer.findDeadEnds()
			if err != nil || (len(ends) == 1) != (result == Illegal) {
				t.Fatalf("seed %d, %s: %v with %v, %v", seed, name, result, ends, err)
			}
			if result == Ok {
				continue
			}
			placed, state, states := 0, 0, map[int]string{}
			for _, operation := range info.answer.Orders[0].Operations {
				state = stateAfter(operations, placed, state, operation)
				placed, states[operation] = placed|1<<operation, fmt.Sprint(state)
			}
			stuck := ends[0].Stuck
			for index, other := range operations {
				if placed&(1<<index) == 0 && other.Return < operations[stuck].Return {
					t.Fatalf("seed %d, %s: %d is due before %d", seed, name, index, stuck)
				}
			}
			if placed&(1<<stuck) != 0 || operations[stuck].Input.(transition)[state] != none {
				t.Fatalf("seed %d, %s: %d is not stuck", seed, name, stuck)
			}
			for _, step := range ends[0].Steps {
				if name == "pure" && step.State != states[step.Operation] {
					t.Fatalf("seed %d: %+v, but the states are %v", seed, ends[0], states)
				}
			}
		}
	}
}

// countedRegister writes its input, or reads if that is nil. It counts its steps.
func countedRegister(steps *int) Model {
	return Model{
		Init: func() any { return 0 },
		Step: func(state, input, output any) (bool, any) {
			*steps++
			if input != nil {
				return true, input
			}
			return state == output, state
		},
		ReadOnly: func(input, _ any) bool { return input == nil },
	}
}

func TestAnExplanationTakesEachStepOnce(t *testing.T) {
	var operations []Operation
	for value := 1; value <= 200; value++ {
		operations = append(operations, Operation{Input: value, Call: int64(value), Return: int64(value + 3)})
	}
	operations = append(operations, Operation{Output: 7, Call: 300, Return: 301})
	steps := 0
	model := countedRegister(&steps)
	_, info := CheckOperationsVerbose(model, operations, 0)
	steps = 0
	text, page := strings.Join(strings.Fields(info.Explanation()), " "), &bytes.Buffer{}
	if err := Visualize(model, info, page); err != nil || steps != 200 || !strings.HasSuffix(page.String(), "</html>") {
		t.Errorf("%d steps, %v", steps, err)
	}
	for _, expected := range []string{"after step 196 of the longest legal order, the state is 196", "-> 7 by process"} {
		if !strings.Contains(text, expected) {
			t.Errorf("%q is missing from: %s", expected, text)
		}
	}
}

func TestAnExplanationShowsOnlyTheReadsThatMatter(t *testing.T) {
	_, info := CheckOperationsVerbose(countedRegister(new(int)), []Operation{
		{Input: 1, Call: 0, Return: 1},
		{Output: 1, Call: 2, Return: 3},
		{Input: 2, Call: 4, Return: 20},
		{Output: 2, Call: 5, Return: 6},
		{Output: 2, Call: 7, Return: 8},
		{Output: 1, Call: 9, Return: 10},
	}, 0)
	ends, _ := info.explainer.findDeadEnds()
	if expected := []deadEnd{{0, "0", []legalStep{{0, "1"}, {2, "2"}, {3, "2"}}, 5}}; !reflect.DeepEqual(ends, expected) {
		t.Errorf("%+v", ends)
	}
	t.Log(info.Explanation())
}

func TestAModelThatChangesItsMindStillGetsASummary(t *testing.T) {
	isLegal := true
	model := Model{Init: pureModel.Init, Step: func(state, input, _ any) (bool, any) { return isLegal && input != nil, state }}
	_, info := CheckOperationsVerbose(model, concurrentThenIllegal(2), 0)
	isLegal = false
	if text := info.Explanation(); !strings.Contains(text, "has length 2") || !strings.Contains(text, "allowed earlier") {
		t.Error(text)
	}
}
