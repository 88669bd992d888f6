import type { Message } from '../../drawing/picture.ts'

/** A waiting message is drawn at this fraction of the way from its sender to its receiver. */
const NEAR_RECEIVER_SHARE = 0.85

/** Returns the look of a message that waits for delivery. Forward is towards the tail or the follower. */
export const waitingLook = (isForward: boolean): Pick<Message, 'tone' | 'sign' | 'share'> => ({
  tone: isForward ? 'write' : 'ack',
  sign: isForward ? '›' : '‹',
  share: NEAR_RECEIVER_SHARE,
})
