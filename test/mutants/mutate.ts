/**
 * Removes the code of one safety rule from the text of a file, for mutation testing. The file may be
 * TypeScript or compiled JavaScript.
 */
import type { ESTree } from 'rolldown/utils'
import { anchorOf } from './anchors.ts'
import type { Mutant } from './mutants.ts'

/**
 * Returns the text of a file in which the code marked `// Mutant: name` is removed or replaced.
 *
 * @param replacement - the expression that the patched code calls to run the function `mutant.change`.
 * @throws if the marked code cannot be changed in that way.
 */
export function mutated({ name, change }: Mutant, file: string, source: string, replacement: string): string {
  const text = ({ start, end }: ESTree.Span) => source.slice(start, end)
  const replace = ({ start, end }: ESTree.Span, code: string, within = source) =>
    within.slice(0, start) + code + within.slice(end)

  const anchor = anchorOf(name, file, source)
  const part = partOf(anchor)
  if (isFunction(part) && part.body !== null) {
    if (change === 'remove') return replace(part.body, '{}')
    // Wrap the original parameters and body in an arrow function, and pass it to the replacement. An arrow
    // function keeps the original `this`.
    const [first] = part.params
    const end = part.params.at(-1)?.end ?? 0
    const parameters = first && { start: first.start, end: source[end] === ',' ? end + 1 : end }
    const real = `${part.async ? 'async ' : ''}(${parameters ? text(parameters) : ''}) => ${text(part.body)}`
    const changed = replace(part.body, `{ return ${replacement}(${real}${parameters ? ', ...given' : ''}) }`)
    return parameters ? replace(parameters, '...given', changed) : changed
  }
  if (change === 'remove') {
    if (!anchor.type.endsWith('Statement')) throw new Error(`${name}: cannot remove a ${anchor.type}`)
    return replace(anchor, '{}')
  }
  const real = part.type.endsWith('Statement') ? `{ ${text(part)} }` : `(${text(part)})`
  return replace(part, `${replacement}(() => ${real}, ...(typeof arguments === 'object' ? arguments : []))`)
}

/** Returns the part of marked code that a mutant replaces: its function, its condition or its value. */
function partOf(node: ESTree.Node): ESTree.Node {
  switch (node.type) {
    case 'ExportNamedDeclaration':
      return node.declaration === null ? node : partOf(node.declaration)
    case 'VariableDeclaration':
      return node.declarations[0]?.init ?? node
    case 'IfStatement':
    case 'WhileStatement':
      return node.test
    case 'ReturnStatement':
      return node.argument ?? node
    case 'ExpressionStatement':
      return node.expression.type === 'AssignmentExpression' ? node.expression.right : node.expression
    case 'MethodDefinition':
    case 'PropertyDefinition':
    case 'Property':
      return node.value ?? node
    default:
      return node
  }
}

const isFunction = (node: ESTree.Node): node is ESTree.Function | ESTree.ArrowFunctionExpression =>
  ['FunctionDeclaration', 'FunctionExpression', 'ArrowFunctionExpression'].includes(node.type)
