// Package testserver gives each of Kubernetes' storage tests a new node. building.py adds this file to their package of
// the same name.
package testserver

import (
	"bufio"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
)

// runningTest has the methods of testing.TB that are needed here. Kubernetes passes a smaller interface of its own.
type runningTest interface {
	Cleanup(func())
	Fatal(args ...any)
	TempDir() string
}

// ServerUnderTest starts the program in APEXKV_SERVER, and returns its endpoint. Without that variable, the tests keep
// the etcd that they have started.
func ServerUnderTest(t runningTest, etcd []string) []string {
	program := os.Getenv("APEXKV_SERVER")
	if program == "" {
		return etcd
	}
	addresses := freeAddresses(t, 4)
	node := exec.Command(program, "--data-dir", t.TempDir(), "--id", addresses[0], "--listen-client", addresses[1],
		"--advertise-client", addresses[1], "--listen-admin", addresses[2], "--listen-etcd", addresses[3])
	output, err := node.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// Both fail only if the node has ended, which the test has noticed.
		_ = node.Process.Kill()
		_ = node.Wait()
	})
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "ready") {
			// A full pipe would stop the node.
			go io.Copy(io.Discard, output)
			return []string{"http://" + addresses[3]}
		}
	}
	t.Fatal("the node has not started")
	return nil
}

func freeAddresses(t runningTest, count int) []string {
	var addresses []string
	for range count {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		addresses = append(addresses, listener.Addr().String())
	}
	return addresses
}
