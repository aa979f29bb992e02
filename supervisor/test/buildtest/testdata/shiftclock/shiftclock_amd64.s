#include "textflag.h"

// shifted is clock_gettime with the C calling convention: DI is the clock, and SI points to the result.
TEXT shifted<>(SB), NOSPLIT|NOFRAME, $0
	PUSHQ DI
	PUSHQ SI
	PUSHQ SI // aligns the stack
	MOVQ  ·realClockGettime(SB), AX
	CALL  AX
	POPQ  SI
	POPQ  SI
	POPQ  DI
	TESTL DI, DI // CLOCK_REALTIME is 0
	JNE   done
	MOVQ  ·clockShiftSeconds(SB), CX
	ADDQ  CX, (SI)

done:
	RET

TEXT ·wrapClockGettime(SB), NOSPLIT, $0
	MOVQ runtime·vdsoClockgettimeSym(SB), AX
	MOVQ AX, ·realClockGettime(SB)
	LEAQ shifted<>(SB), AX
	MOVQ AX, runtime·vdsoClockgettimeSym(SB)
	RET
