# SPDX-License-Identifier: Apache-2.0
# A boot sector that counts its boots on its disk, and then prints the count. Linux takes minutes in nested emulation.
	.code16
	xor %ax, %ax
	mov %ax, %ds
	mov %ax, %es
	incb count
	mov $0x0301, %ax	# write this sector back to the drive in %dl
	mov $0x7c00, %bx
	mov $1, %cx
	xor %dh, %dh
	int $0x13
	jc idle
	mov $text, %si
	mov $end - text, %cx
	mov $0x3f8, %dx		# COM1
	cld
	rep outsb
idle:	cli
	hlt
	jmp idle
text:	.ascii "boots="
count:	.ascii "0\n"
end:	.org 510
	.word 0xaa55
