import type { Message } from '../../drawing/picture.ts'

/** Returns the look of a message that waits before its receiver, on its way forward or back. */
export const waitingLook = (isForward: boolean): Pick<Message, 'tone' | 'sign' | 'share'> => ({
  tone: isForward ? 'write' : 'ack',
  sign: isForward ? '›' : '‹',
  share: 0.85,
})
