package porcupine

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
)

const protocol = 1

// ErrNoCommand is wrapped in the returned error or panic value when the squall binary is not installed.
var ErrNoCommand = errors.New("the command squall was not found")

const howToInstall = "run `cargo install --path . --locked` in a Squall checkout, or `pip install` a Squall wheel; " +
	"then add squall to PATH, or set SQUALL_BINARY to its path"

// A command is a running `squall binding` process, which handles one request.
type command struct {
	process *exec.Cmd
	input   io.WriteCloser
	output  *os.File
	errors  bytes.Buffer
	ending  sync.Once
}

// A message is one line of output from the squall process. It either sets one of these fields or requests a model step.
type message struct {
	Answer   json.RawMessage
	Error    *string
	Violated bool
	Init     bool
	Describe *struct{ State, Input *int }
	State    int
	Input    int
}

func startCommand(options ...string) (*command, error) {
	name := os.Getenv("SQUALL_BINARY")
	if name == "" {
		name = "squall"
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return nil, fmt.Errorf("%w (%v); %s", ErrNoCommand, err, howToInstall)
	}
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer writer.Close()
	// Calling Fd switches the pipe to blocking reads. Waiting in Go's poller would take longer than most model steps.
	reader.Fd()
	started := &command{process: exec.Command(path, append([]string{"binding"}, options...)...), output: reader}
	started.process.Stdout, started.process.Stderr = writer, &started.errors
	if started.input, err = started.process.StdinPipe(); err == nil {
		err = started.process.Start()
	}
	if err != nil {
		reader.Close()
		return nil, fmt.Errorf("cannot start %s: %w", path, err)
	}
	return started, nil
}

// end kills the process and waits for it. An exchange in flight then fails.
func (c *command) end() {
	c.ending.Do(func() {
		// Errors from Kill and Wait only say that, or how, the process exited.
		_ = c.process.Process.Kill()
		_ = c.process.Wait()
	})
}

// exchange sends a request and decodes the response into answer. Other messages are passed to reply, which returns the
// line to send back, if any.
func (c *command) exchange(task any, operations []byte, answer any, reply func(*message) ([]byte, error)) error {
	defer c.output.Close()
	header, err := json.Marshal(map[string]any{"protocol": protocol, "bytes": len(operations), "task": task})
	if err != nil {
		return err
	}
	// Ignore write errors: they mean that the process has exited, and its output explains why.
	_, _ = c.input.Write(append(header, '\n'))
	_, _ = c.input.Write(operations)
	for lines := bufio.NewReader(c.output); ; {
		line, err := lines.ReadBytes('\n')
		var received message
		if err == nil && !parseStep(line, &received) {
			err = json.Unmarshal(line, &received)
		}
		switch {
		case err != nil:
			c.end()
			return fmt.Errorf("%s did not respond (%v); it must be from the same release as this module:\n%s",
				c.process.Path, c.process.ProcessState, c.errors.Bytes())
		case received.Error != nil:
			return errors.New(*received.Error)
		case received.Answer != nil:
			return json.Unmarshal(received.Answer, answer)
		}
		if line, err = reply(&received); err != nil {
			return err
		} else if line != nil {
			_, _ = c.input.Write(line)
		}
	}
}

// parseStep parses the most frequent message, {"state":3,"input":17}, several times faster than encoding/json.
func parseStep(line []byte, step *message) bool {
	number := func(prefix string, target *int) bool {
		if !bytes.HasPrefix(line, []byte(prefix)) {
			return false
		}
		for line = line[len(prefix):]; '0' <= line[0] && line[0] <= '9'; line = line[1:] {
			*target = *target*10 + int(line[0]-'0')
		}
		return true
	}
	return number(`{"state":`, &step.State) && number(`,"input":`, &step.Input) && string(line) == "}\n"
}

// refuse is the reply callback for requests that have no Go model, and so expect no queries.
func refuse(*message) ([]byte, error) {
	return nil, errors.New("the squall binary sent an unexpected query; it must be from the same release as this module")
}
