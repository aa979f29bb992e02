# The only program in the image of the archives *-services.tar.gz. It waits for a signal, and needs no library.
	.globl _start
_start:
	mov $34, %eax	# pause(2) on amd64
	syscall
	jmp _start
