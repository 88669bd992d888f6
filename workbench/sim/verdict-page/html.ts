import { escapeHtml } from '../checker/explain/text.ts'

/**
 * Markup that is already escaped. Plain strings, in contrast, are always escaped, so text from a history
 * cannot inject HTML.
 */
export interface EscapedHtml {
  readonly markup: string
}

/** Returns the markup of one HTML element. Attribute values and children that are strings are escaped. */
export function htmlElement(
  tag: string,
  attributes: Readonly<Record<string, string | number>>,
  ...children: readonly (EscapedHtml | string)[]
): EscapedHtml {
  const pairs = Object.entries(attributes).map(([name, value]) => ` ${name}="${escapeHtml(String(value))}"`)
  const content = children.map((child) => (typeof child === 'string' ? escapeHtml(child) : child.markup))
  return { markup: `<${tag}${pairs.join('')}>${content.join('')}</${tag}>` }
}
