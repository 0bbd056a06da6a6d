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

const protocol = 2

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

// A response is the line of output from the squall process. It has either an answer or an error.
type response struct {
	Answer    any
	Error     *string
	PageBytes uint32 `json:"page_bytes"`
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

// exchange sends a request and decodes the response into answer. It returns the page that follows the response, if any.
func (c *command) exchange(task any, operations []byte, answer any) ([]byte, error) {
	defer c.output.Close()
	header, err := json.Marshal(map[string]any{"protocol": protocol, "bytes": len(operations), "task": task})
	if err != nil {
		return nil, err
	}
	// Ignore write errors: they mean that the process has exited, and its output explains why.
	_, _ = c.input.Write(append(header, '\n'))
	_, _ = c.input.Write(operations)
	output := bufio.NewReader(c.output)
	line, err := output.ReadBytes('\n')
	received := response{Answer: answer}
	if err == nil {
		err = json.Unmarshal(line, &received)
	}
	if err == nil && received.Error == nil && !bytes.HasPrefix(line, []byte(`{"answer":`)) {
		err = errors.New("no answer")
	}
	page := make([]byte, received.PageBytes)
	if err == nil {
		_, err = io.ReadFull(output, page)
	}
	switch {
	case err != nil:
		c.end()
		return nil, fmt.Errorf("%s did not respond (%v); it must be from the same release as this module:\n%s",
			c.process.Path, c.process.ProcessState, c.errors.Bytes())
	case received.Error != nil:
		return nil, errors.New(*received.Error)
	}
	return page, nil
}

// request starts a process with these options for one exchange.
func request(task any, operations []byte, answer any, options ...string) ([]byte, error) {
	started, err := startCommand(options...)
	if err != nil {
		return nil, err
	}
	defer started.end()
	return started.exchange(task, operations, answer)
}
