/* SPDX-License-Identifier: Apache-2.0
 * The entry point, by Linux's x86 boot protocol 2.03, and the instructions that C lacks. */
#define CODE 8
#define DATA 16

	.section .setup, "ax"
	.code16
	.org 0x1f1
	.byte 1                 /* sectors after the first that are loaded in real mode */
	.org 0x1fe
	.word 0xaa55
	jmp 1f
	.ascii "HdrS"
	.word 0x203
	.org 0x211
	.byte 1                 /* the rest is loaded at 1 MiB */
	.org 0x228
cmdline:
	.long 0
	.long 0x37ffffff        /* the highest address of the initrd, which is ignored */
	.org 0x270
1:	cli
	movl cmdline, %esi
	lgdtl gdt_register
	movl $1, %eax           /* protected mode */
	movl %eax, %cr0
	ljmpl $CODE, $start
gdt_register:
	.word 3 * 8 - 1
	.long gdt
	.org 0x400

	.text
	.code32
start:	movl $DATA, %eax
	movl %eax, %ds
	movl %eax, %es
	movl %eax, %ss
	movl $stack_end, %esp
	cld
	movl $bss_start, %edi
	movl $bss_bytes, %ecx
	xorl %eax, %eax
	rep stosb
	movl $timer, %eax       /* the BIOS has assigned vector 8 to IRQ 0, and 15 to spurious interrupts */
	movl $idt, %edi
2:	movl %eax, (%edi)
	movl %eax, 4(%edi)
	movw $CODE, 2(%edi)
	movw $0x8e00, 4(%edi)
	addl $8, %edi
	cmpl $idt + 16 * 8, %edi
	jne 2b
	lidt idt_register
	rdtsc
	movl %esi, %edx
	call guest_main

/* Arguments are in eax and edx (-mregparm). */
	.globl wait_for_timer, in8, in16, in32, out8, out16, out32
wait_for_timer:
	sti
	hlt
	cli
	ret
timer:	movb $0x20, %al         /* end of interrupt; eax is free in wait_for_timer */
	outb %al, $0x20
	iret

.macro port bits, register
in\bits:
	movl %eax, %edx
	xorl %eax, %eax
	in %dx, \register
	ret
out\bits:
	xchgl %eax, %edx
	out \register, %dx
	ret
.endm
	port 8, %al
	port 16, %ax
	port 32, %eax

	.data
gdt:	.quad 0, 0x00cf9b000000ffff, 0x00cf93000000ffff
idt_register:
	.word 16 * 8 - 1
	.long idt

	.bss
idt:	.skip 16 * 8
	.skip 8192
stack_end:
