package porcupine

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
)

// An Annotation is a note on the report's timeline, such as a fault or an election.
type Annotation struct {
	// ClientId selects the timeline lane if Tag is empty.
	ClientId int
	// Tag is the name of the timeline lane.
	Tag string
	// Start is a timestamp on the operations' clock, or an event index for event histories.
	Start int64
	// End is optional. Without it, the annotation is a point in time.
	End int64
	// Description is the text on the timeline.
	Description string
	// Details is shown when the user hovers over the annotation.
	Details string
	// TextColor and BackgroundColor are optional CSS colors, such as "#ff9191".
	TextColor       string
	BackgroundColor string
}

// AddAnnotations adds annotations to the report that [Visualize] writes.
func (li *LinearizationInfo) AddAnnotations(annotations []Annotation) {
	// Force a reallocation, so that copies of this LinearizationInfo do not share the new annotations.
	li.annotations = append(li.annotations[:len(li.annotations):len(li.annotations)], annotations...)
}

// Visualize writes the report of a check as one HTML page. The model supplies the descriptions.
func Visualize(model Model, info LinearizationInfo, output io.Writer) error {
	page, err := draw(model, info)
	if err != nil {
		return err
	}
	_, err = output.Write(page)
	return err
}

// VisualizePath writes the report to a file. It replaces only an earlier report, and returns an error for any other file.
func VisualizePath(model Model, info LinearizationInfo, path string) error {
	_, err := draw(model, info, "--report="+path)
	return err
}

// draw runs the command with these options, and returns the page unless they name a file for it.
func draw(model Model, info LinearizationInfo, options ...string) ([]byte, error) {
	origin := info.history.origin()
	for _, annotation := range info.annotations {
		if annotation.Start < origin {
			origin = annotation.Start
		}
	}
	places := info.places()
	lines, err := info.history.lines(origin, func(line []byte, index int) []byte {
		entry := &info.history.entries[index]
		if entry.action == nil || model.DescribeOperation != nil {
			line = appendText(append(line, `,"description":`...), describeOperation(&model, entry.Operation))
		}
		return appendDetails(append(line, `,"details":`...), &model, entry, places[index])
	})
	if err != nil {
		return nil, err
	}
	return request(map[string]any{"draw": info.drawTask(origin)}, lines, nil, options...)
}

// places returns each entry's 1-based position in its partition's legal order, or 0 if it is not in that order.
func (li *LinearizationInfo) places() []int {
	places := make([]int, len(li.history.entries))
	for _, order := range li.answer.Orders {
		for index, position := range order.Operations {
			places[position] = index + 1
		}
	}
	return places
}

// appendDetails appends the text that a report shows for a selected operation, as a JSON string.
func appendDetails(line []byte, model *Model, entry *entry, place int) []byte {
	line = strconv.AppendInt(append(line, `"client `...), int64(entry.ClientId), 10)
	line = strconv.AppendInt(append(line, ", call "...), entry.Call, 10)
	line = strconv.AppendInt(append(line, ", return "...), entry.Return, 10)
	if place > 0 {
		line = strconv.AppendInt(append(line, `\nstep `...), int64(place), 10)
		line = strconv.AppendInt(append(line, " of the legal order of partition "...), int64(entry.partition), 10)
	}
	if entry.Metadata != nil {
		line = appendEscaped(append(line, `\n`...), describeValue(model.DescribeOperationMetadata, entry.Metadata))
	}
	return append(line, '"')
}

func (li *LinearizationInfo) drawTask(origin int64) map[string]any {
	annotations, violations := []map[string]any{}, []json.RawMessage{}
	for _, annotation := range li.annotations {
		if annotation.Tag == "" {
			annotation.Tag = fmt.Sprintf("process %d", annotation.ClientId)
		}
		if annotation.End < annotation.Start {
			annotation.End = annotation.Start
		}
		annotations = append(annotations, map[string]any{
			"tag":              annotation.Tag,
			"start":            stamp(annotation.Start, origin),
			"end":              stamp(annotation.End, origin),
			"text":             annotation.Description,
			"details":          annotation.Details,
			"text_color":       annotation.TextColor,
			"background_color": annotation.BackgroundColor,
		})
	}
	answer := li.answer
	deadEnds, err := li.explainer.findDeadEnds()
	if err != nil {
		answer.Reason = err.Error()
	}
	for _, violation := range answer.Violations {
		violations = append(violations, violation.Evidence)
	}
	if answer.Verdict == "" {
		answer = linearizability("vacuous", "no history was checked")
	}
	task := map[string]any{
		"model":           "history",
		"check":           answer.Check,
		"verdict":         answer.Verdict,
		"violations":      violations,
		"dead_ends":       deadEnds,
		"annotations":     annotations,
		"has_nanoseconds": false,
	}
	if li.name != "" {
		task["model"] = li.name
	}
	if answer.Reason != "" {
		task["reason"] = answer.Reason
	}
	return task
}
