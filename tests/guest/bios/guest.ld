/* SPDX-License-Identifier: Apache-2.0
 * Data has its own pages, because an emulator is slow at writing to a page that contains code. */
SECTIONS {
	.setup 0 : { *(.setup) }
	.image 0x100000 : AT(0x400) { *(.text*) *(.rodata*) . = ALIGN(4096); *(.data*) . = ALIGN(16384); }
	.bss : { bss_start = .; *(.bss*) }
	bss_bytes = SIZEOF(.bss);
	ring = ALIGN(4096);
	/DISCARD/ : { *(*) }
}
