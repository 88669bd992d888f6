import type { ComponentChildren } from 'preact'

/**
 * The sentence of a stop. It is true only of the picture at that stop, so it is hidden between two stops.
 * It keeps its space meanwhile, so that nothing below it moves.
 */
export function StopSentence(props: { readonly isAtStop: boolean; readonly children: ComponentChildren }) {
  return <span style={{ visibility: props.isAtStop ? 'visible' : 'hidden' }}>{props.children}</span>
}
