/* The least that starts a container: namespaces, three mounts, pivot_root and exec. No cgroups, no seccomp, no state.
 *
 *   floor ROOTFS PROGRAM
 */
#define _GNU_SOURCE
#include <linux/sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

int main(int count, char **arguments) {
    struct clone_args clone = {
        .flags = CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWNET | CLONE_NEWCGROUP,
        .exit_signal = SIGCHLD,
    };
    long child = count == 3 ? syscall(SYS_clone3, &clone, sizeof clone) : -1;
    if (child != 0) {
        int status;
        return child < 0 || wait(&status) < 0 || status != 0;
    }
    if (mount(0, "/", 0, MS_REC | MS_SLAVE, 0) || mount(arguments[1], arguments[1], 0, MS_BIND, 0) || chdir(arguments[1]) ||
        mount("proc", "proc", "proc", 0, 0) || mount("tmpfs", "dev", "tmpfs", 0, 0) || mount("sysfs", "sys", "sysfs", MS_RDONLY, 0) ||
        syscall(SYS_pivot_root, ".", ".") || umount2(".", MNT_DETACH))
        return 1;
    return execv(arguments[2], arguments + 2);
}
